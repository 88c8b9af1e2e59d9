// Which field of INFO each metric shows.
#pragma once

#include <span>
#include <string_view>

namespace quorate::redis {

// It is a counter if its name ends in _total, else a gauge.
struct Metric {
  std::string_view name;
  // "used_memory", or "cmdstat_*": then there is a series for each such field, and what stands for
  // the star is the value of `label`.
  std::string_view field;
  std::string_view help;
  std::string_view part = {};  // of a field with several: "calls" of "calls=1,usec=2"
  double scale = 1;
  std::string_view label = {};
};

std::span<const Metric> all_metrics();

}  // namespace quorate::redis
