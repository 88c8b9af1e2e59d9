// The metric table lists every Prometheus metric and the INFO field from which it gets its value.
// The table is constant, so any thread may read it.
#pragma once

#include <span>
#include <string_view>

namespace quorate::redis {

// A metric is a counter if its name ends in _total, and otherwise a gauge.
struct Metric {
  std::string_view name;
  // The INFO field, such as "used_memory". A pattern such as "cmdstat_*" gives one series for each
  // matching field, and the text that the star matches becomes the value of `label`.
  std::string_view field;
  std::string_view help;
  // Selects one value of a field that has several, such as "calls" in "calls=1,usec=2".
  std::string_view part = {};
  double scale = 1;
  std::string_view label = {};
};

std::span<const Metric> all_metrics();

}  // namespace quorate::redis
