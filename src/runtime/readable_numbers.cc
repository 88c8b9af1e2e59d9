#include "quorate/runtime/readable_numbers.h"

#include <array>
#include <fmt/format.h>
#include <string_view>

namespace quorate::runtime {

std::string readable_count(uint64_t count) {
  std::string text = std::to_string(count);
  for (size_t end = text.size(); end > 3; end -= 3) text.insert(end - 3, 1, ',');
  return text;
}

std::string readable_bytes(uint64_t bytes) {
  constexpr std::array<std::string_view, 7> kUnits{"B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"};
  auto scaled = static_cast<double>(bytes);
  size_t unit = 0;
  for (; scaled >= 1024; ++unit) scaled /= 1024;
  return scaled >= 100 ? fmt::format("{:.0f} {}", scaled, kUnits.at(unit))
                       : fmt::format("{:.3g} {}", scaled, kUnits.at(unit));
}

std::string readable_duration(double seconds) {
  constexpr double kMinute = 60, kHour = 3600, kDay = 86'400;
  if (seconds >= 2 * kDay) return fmt::format("{:.0f} days", seconds / kDay);
  if (seconds >= 2 * kHour) return fmt::format("{:.0f} h", seconds / kHour);
  if (seconds >= 2 * kMinute) return fmt::format("{:.0f} min", seconds / kMinute);
  if (seconds >= 1 || seconds == 0) return fmt::format("{:.0f} s", seconds);
  return fmt::format("{:.0f} ms", seconds * 1000);
}

}  // namespace quorate::runtime
