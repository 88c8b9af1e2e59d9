// These functions parse the arguments of a command as Redis does, with its error texts.
//
// A function that takes a CommandContext and returns no value has written the error reply. Thread:
// the shard's. Times: Unix ms. Source: Redis 7.2 object.c (getLongLongFromObject), expire.c and
// t_string.c.
#pragma once

#include <cstdint>
#include <expected>
#include <optional>
#include <string>
#include <string_view>

#include "quorate/engine/command_context.h"

namespace quorate::redis {

inline constexpr std::string_view kSyntaxError = "ERR syntax error";
inline constexpr std::string_view kNotAnInteger = "ERR value is not an integer or out of range";
inline constexpr std::string_view kNotAFloat = "ERR value is not a valid float";
inline constexpr std::string_view kStringTooLong =
    "ERR string exceeds maximum allowed size (proto-max-bulk-len)";
inline constexpr std::string_view kWouldOverflow = "ERR increment or decrement would overflow";

// Writes an error reply for a function that returns an optional.
inline std::nullopt_t refuse(CommandContext& context, std::string_view error) {
  context.reply.error(error);
  return std::nullopt;
}

std::optional<int64_t> integer_argument(CommandContext& context, size_t index,
                                        std::string_view error = kNotAnInteger);

// Parses a number of elements, which must not be negative.
std::optional<size_t> count_argument(CommandContext& context, size_t index);
// Parses `numkeys`, which must be at least 1.
std::optional<size_t> key_count_argument(CommandContext& context, size_t index);

// Parses the optional `COUNT count` that ends LMPOP and ZMPOP, at index `at`. The default is 1.
std::optional<size_t> take_count_argument(CommandContext& context, size_t at);

// Parses the timeout of a blocking command and returns it in ms; 0 means for ever. The error is the
// text of a reply.
std::expected<uint64_t, std::string_view> parse_timeout(std::string_view seconds, uint64_t now_ms);
std::optional<uint64_t> timeout_argument(CommandContext& context, size_t index);

// A range of elements. In rank_range(), a negative `first` or `last` counts from the end.
struct RankRange {
  size_t first = 0, count = 0;
};
RankRange rank_range(int64_t first, int64_t last, size_t size);

// Parses a number as INCRBYFLOAT does.
std::optional<long double> parse_float(std::string_view text);
// Formats a number as INCRBYFLOAT does: up to 17 digits after the point, without trailing zeros.
std::string float_text(long double value);

// Parses a SCAN cursor with strtoul(), as Redis does: an empty argument is 0, and a negative number
// wraps around.
std::optional<uint64_t> parse_cursor(std::string_view word);

// Returns "ERR wrong number of arguments …", for rules that the arity in the table cannot express.
std::string wrong_arity_text(const CommandSpec& spec);
void reply_wrong_arity(CommandContext& context);
// Replies with the error that Redis uses where it checks a subcommand's name and arguments
// together. `container` is in upper case.
void reply_wrong_subcommand(CommandContext& context, std::string_view container);

// The unit and the origin of an argument that is a time.
struct TimeForm {
  enum class Unit : uint8_t { seconds, milliseconds };
  enum class From : uint8_t { now, epoch };
  Unit unit = Unit::seconds;
  From from = From::now;
};
inline constexpr TimeForm kSecondsFromNow{TimeForm::Unit::seconds, TimeForm::From::now};
inline constexpr TimeForm kMillisecondsFromNow{TimeForm::Unit::milliseconds, TimeForm::From::now};
inline constexpr TimeForm kUnixSeconds{TimeForm::Unit::seconds, TimeForm::From::epoch};
inline constexpr TimeForm kUnixMilliseconds{TimeForm::Unit::milliseconds, TimeForm::From::epoch};

// "ERR invalid expire time in …"
void reply_invalid_expire_time(CommandContext& context);
// Parses an expiry time as SET does: the number must be positive.
std::optional<uint64_t> positive_expiry_argument(CommandContext& context, size_t index,
                                                 TimeForm form);
// Parses an expiry time as EXPIRE does: any number is allowed, even a time before 1970.
std::optional<int64_t> expiry_argument(CommandContext& context, size_t index, TimeForm form);

// Returns the IP address of "ip:port" or "[ip]:port", and an empty string for a Unix socket.
std::string_view ip_part(std::string_view address);

}  // namespace quorate::redis
