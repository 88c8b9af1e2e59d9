#include "search/aggregate/functions.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <cstring>
#include <ctime>
#include <string>

#include "quorate/protocol/table/command_table.h"
#include "quorate/types/zset/geohash.h"

#include "search/base/refusal.h"
#include "search/text/words.h"

namespace quorate::redis::search {
namespace {

using Arguments = std::span<const Value>;

template <double (*Compute)(double)>
Value of_number(Arguments args) {
  return {Compute(args[0].to_number().value_or(NAN))};
}

// ---- strings

// memmem() takes linear time, which std::string::find() does not.
Value count_occurrences(Arguments args) {
  const std::string text = args[0].to_string(), part = args[1].to_string();
  if (part.empty()) return {static_cast<double>(text.size() + 1)};
  double count = 0;
  for (std::string_view rest = text;; ++count) {
    const void* const found = memmem(rest.data(), rest.size(), part.data(), part.size());
    if (found == nullptr) return {count};
    rest = {static_cast<const char*>(found) + part.size(), rest.end()};
  }
}

// A negative offset counts from the end, and a negative length leaves that many bytes out.
Value substring(Arguments args) {
  const std::string text = args[0].to_string();
  const auto size = static_cast<double>(text.size());
  double offset = std::trunc(require_number(args[1])), length = std::trunc(require_number(args[2]));
  if (offset < 0) offset += size;
  if (length < 0) length += size - offset;
  const bool has_bytes = offset >= 0 && offset <= size && length > 0;  // NaN makes it false.
  if (!has_bytes) return {std::string()};
  return {text.substr(static_cast<size_t>(offset), static_cast<size_t>(std::min(length, size)))};
}

Value format_string(Arguments args) {
  const std::string pattern = args[0].to_string();
  std::string text;
  size_t next = 1;
  for (size_t i = 0; i < pattern.size(); ++i) {
    if (pattern[i] != '%' || pattern[++i] == '%') {
      text += pattern[i];
    } else if (pattern[i] != 's' || next == args.size()) {
      throw Refusal("Bad format string: it needs an argument for each %s");
    } else {
      text += args[next].is_null() ? "(null)" : args[next].to_string();
      ++next;
    }
    if (text.size() > kComputedBytesMax) throw Refusal("ERR a computed string exceeds 1 MiB");
  }
  return {std::move(text)};
}

Value split_string(Arguments args) {
  const std::string text = args[0].to_string();
  const std::string separators = args.size() > 1 ? args[1].to_string() : ",";
  const std::string stripped = args.size() > 2 ? args[2].to_string() : " ";
  if (separators.size() + stripped.size() > 256) throw Refusal("ERR split has too many separators");
  Value::List parts;
  for (size_t begin = 0; begin <= text.size();) {
    const size_t end = std::min(text.size(), text.find_first_of(separators, begin));
    std::string part = text.substr(begin, end - begin);
    part.erase(part.find_last_not_of(stripped) + 1);
    part.erase(0, part.find_first_not_of(stripped));
    if (!part.empty()) parts.push_back({std::move(part)});
    begin = end + 1;
  }
  return {std::move(parts)};
}

// ---- times

std::optional<std::tm> calendar_time(const Value& value) {
  constexpr double kSecondsMax = 1e12;
  const auto seconds = value.to_number();
  if (!seconds || !(std::abs(*seconds) < kSecondsMax)) return std::nullopt;
  const auto whole = static_cast<std::time_t>(*seconds);
  std::tm fields{};
  gmtime_r(&whole, &fields);
  return fields;
}

template <int std::tm::* Member, int Offset = 0>
Value calendar_field(Arguments args) {
  const auto fields = calendar_time(args[0]);
  return fields ? Value{static_cast<double>((*fields).*Member + Offset)} : Value{};
}

template <int Seconds>
Value rounded_down(Arguments args) {
  const auto seconds = args[0].to_number();
  return seconds ? Value{std::floor(*seconds / Seconds) * Seconds} : Value{};
}

Value start_of_month(Arguments args) {
  auto fields = calendar_time(args[0]);
  if (!fields) return {};
  fields->tm_mday = 1;
  fields->tm_hour = fields->tm_min = fields->tm_sec = 0;
  return {static_cast<double>(timegm(&*fields))};
}

Value format_time(Arguments args) {
  const auto fields = calendar_time(args[0]);
  if (!fields) return {};
  const std::string pattern = args.size() > 1 ? args[1].to_string() : "%FT%TZ";
  std::array<char, 1024> text{};
  return {
      std::string(text.data(), std::strftime(text.data(), text.size(), pattern.c_str(), &*fields))};
}

Value parse_time(Arguments args) {
  std::tm fields{};
  const std::string text = args[0].to_string(), pattern = args[1].to_string();
  if (strptime(text.c_str(), pattern.c_str(), &fields) == nullptr) return {};
  return {static_cast<double>(timegm(&fields))};
}

// ---- places

// Each place is two numbers or one string "longitude,latitude".
Value geo_distance(Arguments args) {
  std::vector<double> degrees;
  for (const Value& value : args) {
    const std::string text = value.to_string();
    const size_t comma = text.find(',');
    degrees.push_back(comma == std::string::npos ? require_number(value)
                                                 : require_number({text.substr(0, comma)}));
    if (comma != std::string::npos) {
      degrees.push_back(require_number({std::string(trimmed(text.substr(comma + 1)))}));
    }
  }
  if (degrees.size() != 4) throw Refusal("geodistance needs two places");
  return {std::round(distance_m({degrees[0], degrees[1]}, {degrees[2], degrees[3]}) * 100) / 100};
}

constexpr size_t kFormatArgumentsMax = 64;
constexpr Function kAggregateFunctions[] = {
    {"abs", 1, 1, of_number<std::fabs>},
    {"ceil", 1, 1, of_number<std::ceil>},
    {"exp", 1, 1, of_number<std::exp>},
    {"floor", 1, 1, of_number<std::floor>},
    {"log", 1, 1, of_number<std::log>},
    {"log2", 1, 1, of_number<std::log2>},
    {"sqrt", 1, 1, of_number<std::sqrt>},
    {"to_number", 1, 1, [](Arguments args) { return Value{require_number(args[0])}; }},
    {"to_str", 1, 1, [](Arguments args) { return Value{args[0].to_string()}; }},
    {"exists", 1, 1, [](Arguments args) { return truth(!args[0].is_null()); }, true},
    {"case", 3, 3, [](Arguments args) { return args[is_true(args[0]) ? 1 : 2]; }, true},
    {"lower", 1, 1, [](Arguments args) { return Value{lower_case(args[0].to_string())}; }},
    {"upper", 1, 1, [](Arguments args) { return Value{upper_case(args[0].to_string())}; }},
    {"strlen", 1, 1,
     [](Arguments args) { return Value{static_cast<double>(args[0].to_string().size())}; }},
    {"startswith", 2, 2,
     [](Arguments args) { return truth(args[0].to_string().starts_with(args[1].to_string())); }},
    {"contains", 2, 2, count_occurrences},
    {"substr", 3, 3, substring},
    {"format", 1, kFormatArgumentsMax, format_string, true},
    {"split", 1, 3, split_string},
    {"timefmt", 1, 2, format_time},
    {"parsetime", 2, 2, parse_time},
    {"minute", 1, 1, rounded_down<60>},
    {"hour", 1, 1, rounded_down<3600>},
    {"day", 1, 1, rounded_down<86'400>},
    {"month", 1, 1, start_of_month},
    {"year", 1, 1, calendar_field<&std::tm::tm_year, 1900>},
    {"dayofweek", 1, 1, calendar_field<&std::tm::tm_wday>},
    {"dayofmonth", 1, 1, calendar_field<&std::tm::tm_mday>},
    {"dayofyear", 1, 1, calendar_field<&std::tm::tm_yday>},
    {"monthofyear", 1, 1, calendar_field<&std::tm::tm_mon>},
    {"geodistance", 2, 4, geo_distance},
};

}  // namespace

const Function* find_function(std::string_view name) {
  const auto* const found = std::ranges::find_if(
      kAggregateFunctions, [&](const Function& each) { return same_name(each.name, name); });
  return found == std::end(kAggregateFunctions) ? nullptr : found;
}

size_t check_operand(const Value& value) {
  const size_t bytes = value.memory_bytes();
  if (bytes > kComputedBytesMax) throw Refusal("ERR an operand of the aggregation exceeds 1 MiB");
  return bytes;
}

double require_number(const Value& value) {
  const auto number = value.to_number();
  if (!number)
    throw Refusal("Error converting value '" + excerpt(value.to_string()) + "' to number");
  return *number;
}

bool is_true(const Value& value) {
  if (value.number() != nullptr) return *value.number() != 0;
  if (value.list() != nullptr) return !value.list()->empty();
  return !value.is_null() && !value.string()->empty();
}

}  // namespace quorate::redis::search
