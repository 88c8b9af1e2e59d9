#include "quorate/runtime/utc_time.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <ctime>

namespace quorate::runtime {
namespace {

constexpr int64_t kLastUnixSecond = 253'402'300'799;  // the end of the year 9999

// Whether the text has a digit wherever `shape` has a 0, and equals it elsewhere.
bool has_shape(std::string_view text, std::string_view shape) {
  return std::ranges::equal(text, shape, [](char found, char wanted) {
    return wanted == '0' ? found >= '0' && found <= '9' : found == wanted;
  });
}

int digits_at(std::string_view text, size_t at, size_t count) {
  int number = 0;
  for (const char digit : text.substr(at, count)) number = number * 10 + (digit - '0');
  return number;
}

std::optional<int> zone_offset_s(std::string_view zone) {
  if (zone.empty() || zone == "Z") return 0;
  if (!has_shape(zone, "+00:00") && !has_shape(zone, "-00:00")) return std::nullopt;
  const int hours = digits_at(zone, 1, 2), minutes = digits_at(zone, 4, 2);
  if (hours > 23 || minutes > 59) return std::nullopt;
  return (zone[0] == '-' ? -60 : 60) * (hours * 60 + minutes);
}

std::optional<int64_t> parse_date_and_time(std::string_view text) {
  constexpr std::string_view kShape = "0000-00-00T00:00:00";
  std::string local(text.substr(0, kShape.size()));
  std::ranges::replace(local, ' ', 'T');
  if (!has_shape(local, kShape)) return std::nullopt;
  std::tm fields{};
  fields.tm_year = digits_at(local, 0, 4) - 1900;
  fields.tm_mon = digits_at(local, 5, 2) - 1;
  fields.tm_mday = digits_at(local, 8, 2);
  fields.tm_hour = digits_at(local, 11, 2);
  fields.tm_min = digits_at(local, 14, 2);
  fields.tm_sec = digits_at(local, 17, 2);
  const int64_t seconds = ::timegm(&fields);
  const auto offset_s = zone_offset_s(text.substr(kShape.size()));
  // timegm() turns February 30 into a day of March, so the result is checked.
  if (!offset_s || seconds < 0 || format_utc_time(static_cast<uint64_t>(seconds)) != local + "Z") {
    return std::nullopt;
  }
  return seconds - *offset_s;
}

}  // namespace

std::string format_utc_time(uint64_t unix_s) {
  const auto seconds = static_cast<std::time_t>(std::min<uint64_t>(unix_s, kLastUnixSecond));
  std::tm fields{};
  ::gmtime_r(&seconds, &fields);
  std::array<char, 32> text{};
  return {text.data(), std::strftime(text.data(), text.size(), "%Y-%m-%dT%H:%M:%SZ", &fields)};
}

std::optional<uint64_t> parse_utc_time(std::string_view text) {
  int64_t seconds = -1;
  const char* const end = text.data() + text.size();
  if (std::from_chars(text.data(), end, seconds).ptr != end) {
    seconds = parse_date_and_time(text).value_or(-1);
  }
  if (seconds < 0 || seconds > kLastUnixSecond) return std::nullopt;
  return static_cast<uint64_t>(seconds);
}

}  // namespace quorate::runtime
