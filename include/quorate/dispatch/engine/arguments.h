// Reading a command's arguments as Redis does, with its error texts.
//
// Functions that return an optional have written the error when it is empty. Thread: the shard's.
// Times: Unix ms. Source: Redis 7.2 object.c (getLongLongFromObject), expire.c and t_string.c.
#pragma once

#include <cstdint>
#include <expected>
#include <optional>
#include <string>
#include <string_view>

#include "quorate/dispatch/engine/command_context.h"

namespace quorate::redis {

inline constexpr std::string_view kSyntaxError = "ERR syntax error";
inline constexpr std::string_view kNotAnInteger = "ERR value is not an integer or out of range";
inline constexpr std::string_view kNotAFloat = "ERR value is not a valid float";
inline constexpr std::string_view kStringTooLong =
    "ERR string exceeds maximum allowed size (proto-max-bulk-len)";
inline constexpr std::string_view kWouldOverflow = "ERR increment or decrement would overflow";

std::optional<int64_t> integer_argument(CommandContext& context, size_t index,
                                        std::string_view error = kNotAnInteger);

// How many elements a command is to take: not negative.
std::optional<size_t> count_argument(CommandContext& context, size_t index);
// How many keys follow: at least one.
std::optional<size_t> key_count_argument(CommandContext& context, size_t index);

// [COUNT count], the last arguments of LMPOP and ZMPOP, from this one on; 1 if they are missing.
std::optional<size_t> take_count_argument(CommandContext& context, size_t at);

// How long a blocking command waits, in ms; 0: for ever. The error is the text of a reply.
std::expected<uint64_t, std::string_view> parse_timeout(std::string_view seconds, uint64_t now_ms);
std::optional<uint64_t> timeout_argument(CommandContext& context, size_t index);

// The elements from `first` to `last`, which count from the end if they are negative.
struct RankRange {
  size_t first = 0, count = 0;
};
RankRange rank_range(int64_t first, int64_t last, size_t size);

// A number as INCRBYFLOAT takes it.
std::optional<long double> parse_float(std::string_view text);
// As INCRBYFLOAT answers it: up to 17 digits behind the point, without trailing zeros.
std::string float_text(long double value);

// The cursor of a SCAN as strtoul() takes it, which Redis uses: an empty word is 0, a negative
// number wraps around.
std::optional<uint64_t> parse_cursor(std::string_view word);

// "ERR wrong number of arguments …", for what the command table's arity cannot say.
std::string wrong_arity_text(const CommandSpec& spec);
void reply_wrong_arity(CommandContext& context);
// The same where Redis looks at a subcommand's name and arguments together. `container` is in upper
// case.
void reply_wrong_subcommand(CommandContext& context, std::string_view container);

// How an argument names a moment.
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
// The expiry as SET takes it: the number must be positive.
std::optional<uint64_t> positive_expiry_argument(CommandContext& context, size_t index,
                                                 TimeForm form);
// The expiry as EXPIRE takes it: any number; the moment may be before 1970.
std::optional<int64_t> expiry_argument(CommandContext& context, size_t index, TimeForm form);

// The ip of "ip:port" or "[ip]:port"; empty for a Unix socket.
std::string_view ip_part(std::string_view address);

}  // namespace quorate::redis
