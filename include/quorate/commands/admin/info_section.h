// InfoSection formats and collects the fields of one section of INFO. Thread: one at a time.
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <fmt/format.h>
#include <initializer_list>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/runtime/words.h"

namespace quorate::redis {

// Returns 0 if `whole` is 0.
inline double quotient(uint64_t part, uint64_t whole) {
  return whole == 0 ? 0 : static_cast<double>(part) / static_cast<double>(whole);
}
inline double percent(uint64_t part, uint64_t whole) { return quotient(part, whole) * 100; }
// Returns a - b, which may be negative.
inline int64_t over(uint64_t a, uint64_t b) {
  return static_cast<int64_t>(a) - static_cast<int64_t>(b);
}

struct InfoField {
  std::string name, value;
};
using InfoFields = std::vector<InfoField>;

// Returns the named part of a value such as "calls=1,usec=2", or an empty view if it is missing.
inline std::string_view info_part(std::string_view value, std::string_view name) {
  while (!value.empty()) {
    const std::string_view part = runtime::next_word(value, ',');
    if (part.starts_with(name) && part.substr(name.size()).starts_with('=')) {
      return part.substr(name.size() + 1);
    }
  }
  return {};
}

class InfoSection {
 public:
  explicit InfoSection(InfoFields& out) : out_(out) {}

  template <class Value>
  void field(std::string_view name, const Value& value) {
    out_.push_back({std::string(name), fmt::format("{}", value)});
  }
  // Writes the value with two decimals.
  void ratio(std::string_view name, double value, std::string_view unit = {}) {
    field(name, fmt::format("{:.2f}{}", value, unit));
  }
  void seconds(std::string_view name, double value) { field(name, fmt::format("{:.6f}", value)); }
  // Writes 0 for each of these Redis fields, which describe features that Quorate lacks.
  void none(std::initializer_list<std::string_view> names) {
    for (const std::string_view name : names) field(name, 0);
  }
  // Writes the field and also <name>_human, such as "1.50M".
  void size(const std::string& name, uint64_t bytes) {
    field(name, bytes);
    size_human(name + "_human", bytes);
  }
  void size_human(std::string_view name, uint64_t bytes) {
    constexpr std::string_view kUnits = "KMGTPE";
    if (bytes < 1024) return field(name, fmt::format("{}B", bytes));
    auto scaled = static_cast<double>(bytes) / 1024;
    size_t unit = 0;
    for (; scaled >= 1024 && unit + 1 < kUnits.size(); ++unit) scaled /= 1024;
    ratio(name, scaled, kUnits.substr(unit, 1));
  }

 private:
  InfoFields& out_;
};

}  // namespace quorate::redis
