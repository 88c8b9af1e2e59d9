#include "quorate/engine/arguments.h"

#include <algorithm>
#include <array>
#include <cctype>
#include <cerrno>
#include <charconv>
#include <cmath>
#include <cstdlib>
#include <string>

#include "quorate/object/counter.h"
#include "quorate/protocol/table/command_table.h"

namespace quorate::redis {
namespace {

constexpr int64_t kMsPerSecond = 1000;
constexpr int kFractionDigits = 17;

// Returns no value if the time overflows.
std::optional<int64_t> moment_ms(int64_t number, TimeForm form, uint64_t now_ms) {
  if (form.unit == TimeForm::Unit::seconds &&
      __builtin_mul_overflow(number, kMsPerSecond, &number)) {
    return std::nullopt;
  }
  if (form.from == TimeForm::From::now &&
      __builtin_add_overflow(number, static_cast<int64_t>(now_ms), &number)) {
    return std::nullopt;
  }
  return number;
}

std::optional<size_t> count_at_least(CommandContext& context, size_t index, int64_t least,
                                     std::string_view error) {
  const auto count = integer_argument(context, index, error);
  if (count && *count >= least) return static_cast<size_t>(*count);
  if (count) context.reply.error(error);
  return std::nullopt;
}

}  // namespace

std::optional<int64_t> integer_argument(CommandContext& context, size_t index,
                                        std::string_view error) {
  const auto value = object::parse_integer(context.args[index]);
  if (!value) context.reply.error(error);
  return value;
}

std::optional<size_t> count_argument(CommandContext& context, size_t index) {
  return count_at_least(context, index, 0, "ERR value is out of range, must be positive");
}

std::optional<size_t> key_count_argument(CommandContext& context, size_t index) {
  return count_at_least(context, index, 1, "ERR numkeys should be greater than 0");
}

std::optional<size_t> take_count_argument(CommandContext& context, size_t at) {
  const Args args = context.args;
  if (at == args.size()) return 1;
  if (at + 1 < args.size() && same_name(args[at], "COUNT")) {
    const auto count = count_at_least(context, at + 1, 1, "ERR count should be greater than 0");
    if (!count || at + 2 == args.size()) return count;
  }
  context.reply.error(kSyntaxError);
  return std::nullopt;
}

std::expected<uint64_t, std::string_view> parse_timeout(std::string_view text, uint64_t now_ms) {
  const auto seconds = parse_float(text);
  if (!seconds) return std::unexpected("ERR timeout is not a float or out of range");
  const long double ms = std::ceil(*seconds * kMsPerSecond);
  if (ms < 0) return std::unexpected("ERR timeout is negative");
  const auto most = static_cast<long double>(INT64_MAX - static_cast<int64_t>(now_ms));
  if (ms > most) return std::unexpected("ERR timeout is out of range");
  return static_cast<uint64_t>(ms);
}

std::optional<uint64_t> timeout_argument(CommandContext& context, size_t index) {
  const auto ms = parse_timeout(context.args[index], context.now_ms());
  if (ms) return *ms;
  context.reply.error(ms.error());
  return std::nullopt;
}

RankRange rank_range(int64_t first, int64_t last, size_t size) {
  const auto elements = static_cast<int64_t>(size);
  if (first < 0) first = std::max<int64_t>(first + elements, 0);
  if (last < 0) last += elements;
  last = std::min(last, elements - 1);
  if (first > last) return {};
  return {static_cast<size_t>(first), static_cast<size_t>(last - first + 1)};
}

std::optional<long double> parse_float(std::string_view text) {
  const std::string whole(text);
  if (whole.empty() || std::isspace(static_cast<unsigned char>(whole[0])) != 0) return std::nullopt;
  char* end = nullptr;
  errno = 0;
  const long double value = std::strtold(whole.c_str(), &end);
  const bool all = end == whole.c_str() + whole.size();
  if (!all || errno == ERANGE || std::isnan(value)) return std::nullopt;
  return value;
}

std::string float_text(long double value) {
  // The longest has 4933 digits before the point. fmt::format() adds a zero before some of them.
  std::array<char, 5120> buffer{};
  char* const end = std::to_chars(buffer.data(), buffer.data() + buffer.size(), value,
                                  std::chars_format::fixed, kFractionDigits)
                        .ptr;
  std::string text(buffer.data(), end);
  text.erase(text.find_last_not_of('0') + 1);
  if (text.back() == '.') text.pop_back();
  return text == "-0" ? "0" : text;
}

std::string wrong_arity_text(const CommandSpec& spec) {
  return "ERR wrong number of arguments for '" + std::string(spec.full_name) + "' command";
}

std::optional<uint64_t> parse_cursor(std::string_view word) {
  const std::string text(word);
  char* end = nullptr;
  errno = 0;
  const uint64_t cursor = std::strtoul(text.c_str(), &end, 10);
  const bool blank = std::isspace(static_cast<unsigned char>(text[0])) != 0;
  if (blank || *end != '\0' || errno == ERANGE) return std::nullopt;
  return cursor;
}

void reply_wrong_arity(CommandContext& context) {
  context.reply.error(wrong_arity_text(context.spec));
}

void reply_wrong_subcommand(CommandContext& context, std::string_view container) {
  constexpr size_t kShownBytesMax = 128;
  context.reply.error("ERR unknown subcommand or wrong number of arguments for '" +
                      std::string(context.args[1].substr(0, kShownBytesMax)) + "'. Try " +
                      std::string(container) + " HELP.");
}

void reply_invalid_expire_time(CommandContext& context) {
  context.reply.error("ERR invalid expire time in '" + std::string(context.spec.full_name) +
                      "' command");
}

std::optional<uint64_t> positive_expiry_argument(CommandContext& context, size_t index,
                                                 TimeForm form) {
  const auto number = integer_argument(context, index);
  if (!number) return std::nullopt;
  const auto moment = *number > 0 ? moment_ms(*number, form, context.now_ms()) : std::nullopt;
  if (!moment) {
    reply_invalid_expire_time(context);
    return std::nullopt;
  }
  return static_cast<uint64_t>(*moment);
}

std::optional<int64_t> expiry_argument(CommandContext& context, size_t index, TimeForm form) {
  const auto number = integer_argument(context, index);
  if (!number) return std::nullopt;
  const auto moment = moment_ms(*number, form, context.now_ms());
  if (!moment) reply_invalid_expire_time(context);
  return moment;
}

std::string_view ip_part(std::string_view address) {
  std::string_view ip = address.substr(0, std::min(address.rfind(':'), address.size()));
  if (ip.starts_with('/')) return {};
  if (ip.starts_with('[') && ip.ends_with(']')) ip = ip.substr(1, ip.size() - 2);
  return ip;
}

}  // namespace quorate::redis
