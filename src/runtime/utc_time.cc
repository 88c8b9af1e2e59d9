#include "quorate/runtime/utc_time.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <ctime>

namespace quorate::runtime {
namespace {

constexpr int64_t kLastUnixSecond = 253'402'300'799;  // the end of the year 9999

// Reads a time of ISO 8601 from left to right. After a part that does not fit, ok() is false.
class TimeText {
 public:
  explicit TimeText(std::string_view text) : rest_(text) {}

  bool ok() const { return ok_; }
  bool at_end() const { return rest_.empty(); }
  bool at_digit() const { return !rest_.empty() && rest_[0] >= '0' && rest_[0] <= '9'; }
  // Takes the next character if it is one of these.
  bool take(std::string_view any_of) {
    const bool is_there = !rest_.empty() && any_of.contains(rest_[0]);
    if (is_there) rest_.remove_prefix(1);
    return is_there;
  }
  int number(size_t digits, int most) {
    int value = 0;
    for (; digits > 0 && at_digit(); --digits, rest_.remove_prefix(1))
      value = value * 10 + (rest_[0] - '0');
    ok_ = ok_ && digits == 0 && value <= most;
    return value;
  }
  // Returns 0 if the text has no further part of a time.
  int optional_sixtieths() { return take(":") || at_digit() ? number(2, 59) : 0; }
  void skip_fraction() {
    if (!take(".,")) return;
    ok_ = ok_ && at_digit();
    while (at_digit()) rest_.remove_prefix(1);
  }
  int zone_offset_s() {
    take(" ");
    if (rest_ == "UTC") rest_ = {};
    if (take("Zz") || at_end()) return 0;
    const int sign = take("-") ? -1 : 1;
    ok_ = ok_ && (sign < 0 || take("+"));
    const int hours = number(2, 23);
    return sign * 60 * (60 * hours + optional_sixtieths());
  }

 private:
  std::string_view rest_;
  bool ok_ = true;
};

std::optional<int64_t> parse_date_and_time(std::string_view whole) {
  TimeText text(whole);
  std::tm fields{};
  fields.tm_year = text.number(4, 9999) - 1900;
  text.take("-");
  const int month = fields.tm_mon = text.number(2, 12) - 1;
  text.take("-");
  fields.tm_mday = text.number(2, 31);
  int offset_s = 0;
  if (text.take("Tt ")) {
    fields.tm_hour = text.number(2, 23);
    text.take(":");
    fields.tm_min = text.number(2, 59);
    fields.tm_sec = text.optional_sixtieths();
    text.skip_fraction();
    offset_s = text.zone_offset_s();
  }
  const int64_t seconds = ::timegm(&fields);
  // timegm() turns February 30 into a day of March.
  if (!text.ok() || !text.at_end() || seconds < 0 || fields.tm_mon != month) return std::nullopt;
  return seconds - offset_s;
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
