// The commands that treat a string as a number.
#include <algorithm>
#include <cmath>
#include <fmt/format.h>
#include <functional>
#include <limits>
#include <optional>
#include <string>

#include "quorate/dispatch/notifications/key_events.h"
#include "quorate/engine/arguments.h"
#include "quorate/engine/read_key.h"
#include "quorate/engine/set_options.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/protocol/table/spec_parts.h"

#include "types/command_parts.h"
#include "types/string/string_type.h"

namespace quorate::redis {
namespace {

using coordinator::KeyRef;

void add_to_integer(CommandContext& context, int64_t amount) {
  auto key = open_string(context, 0);
  if (!key) return;
  const auto sum = context.space.increment(*key, amount);
  if (sum) return context.reply.integer(*sum);
  const bool overflow = sum.error() == object::CounterError::overflow;
  context.reply.error(overflow ? kWouldOverflow : kNotAnInteger);
}

void incr_command(CommandContext& context) { add_to_integer(context, 1); }
void decr_command(CommandContext& context) { add_to_integer(context, -1); }

void incrby_command(CommandContext& context) {
  const auto amount = integer_argument(context, 2);
  if (amount) add_to_integer(context, *amount);
}

void decrby_command(CommandContext& context) {
  const auto amount = integer_argument(context, 2);
  if (!amount) return;
  if (*amount == std::numeric_limits<int64_t>::min()) {
    return context.reply.error("ERR decrement would overflow");
  }
  add_to_integer(context, -*amount);
}

void incrbyfloat_command(CommandContext& context) {
  auto key = open_string(context, 0);
  if (!key) return;
  std::string scratch;
  const auto before =
      key->exists ? parse_float(context.space.text(*key, scratch)) : std::optional(0.0L);
  const auto amount = parse_float(context.args[2]);
  if (!before || !amount) return context.reply.error(kNotAFloat);
  const long double sum = *before + *amount;
  if (!std::isfinite(sum)) {
    return context.reply.error("ERR increment would produce NaN or Infinity");
  }
  const std::string after = float_text(sum);
  context.space.put_sum(*key, after, key->exists ? key->expiry_ms() : 0);
  context.reply.bulk(after);
}

// ---- INCREX

// In both counters, a sum or difference that overflows lies outside [kLowest, kHighest].
struct IntegerCounter {
  __extension__ using Number = __int128;
  static constexpr Number kLowest = INT64_MIN, kHighest = INT64_MAX;
  static constexpr std::string_view kInvalid = "is not an integer or out of range";
  static constexpr std::string_view kTooFar = "ERR applied increment would overflow";

  static std::optional<Number> parse(std::string_view text) { return object::parse_integer(text); }
  static void reply(ReplyWriter& reply, Number number) {
    reply.integer(static_cast<int64_t>(number));
  }
  static bool store(CommandContext& context, KeyRef& key, Number before, Number after) {
    return context.space.increment(key, static_cast<int64_t>(after - before)).has_value();
  }
};

struct FloatCounter {
  using Number = long double;
  static constexpr Number kHighest = std::numeric_limits<Number>::max(), kLowest = -kHighest;
  static constexpr std::string_view kInvalid = "is not a valid float";
  static constexpr std::string_view kTooFar = "ERR applied increment would be Infinity";

  static std::optional<Number> parse(std::string_view text) { return parse_float(text); }
  static void reply(ReplyWriter& reply, Number number) {
    const std::string text = float_text(number);
    if (reply.resp3()) {
      reply.raw("," + text + "\r\n");
    } else {
      reply.bulk(text);
    }
  }
  static bool store(CommandContext& context, KeyRef& key, Number /*before*/, Number after) {
    context.space.put_sum(key, float_text(after), key.exists ? key.expiry_ms() : 0);
    return true;
  }
};

struct IncrexOptions {
  std::optional<IntegerCounter::Number> by_integer;
  std::optional<FloatCounter::Number> by_float;
  std::optional<std::string_view> lower, upper;
  size_t time_at = 0;  // the index of the number behind EX, PX, EXAT or PXAT
  bool saturates = false, keeps_expiry = false;
  std::optional<uint64_t> expiry_ms;  // 0: PERSIST
};

// Leaves `number` unchanged if there is no text. Returns false after writing an error reply.
template <class Counter>
bool parse_number(CommandContext& context, std::string_view name,
                  std::optional<std::string_view> text, typename Counter::Number& number) {
  const auto parsed = text ? Counter::parse(*text) : number;
  if (!parsed) context.reply.error(fmt::format("ERR {} {}", name, Counter::kInvalid));
  number = parsed.value_or(0);
  return parsed.has_value();
}

// No option may be repeated. Returns nothing after writing an error reply.
std::optional<IncrexOptions> increx_options(CommandContext& context) {
  const Args args = context.args;
  IncrexOptions options;
  for (size_t at = 2; at < args.size(); ++at) {
    const std::string_view word = args[at];
    const auto is_option = [&](std::string_view name, bool is_set) {
      return !is_set && at + 1 < args.size() && same_name(word, name);
    };
    const bool has_amount = options.by_integer || options.by_float;
    const bool has_expiry = options.time_at != 0 || options.expiry_ms;
    if (is_option("BYINT", has_amount)) {
      if (!parse_number<IntegerCounter>(context, "Increment", args[++at],
                                        options.by_integer.emplace()))
        return std::nullopt;
    } else if (is_option("BYFLOAT", has_amount)) {
      if (!parse_number<FloatCounter>(context, "Increment", args[++at], options.by_float.emplace()))
        return std::nullopt;
    } else if (is_option("LBOUND", options.lower.has_value())) {
      options.lower = args[++at];
    } else if (is_option("UBOUND", options.upper.has_value())) {
      options.upper = args[++at];
    } else if (!options.saturates && same_name(word, "SATURATE")) {
      options.saturates = true;
    } else if (!options.keeps_expiry && !options.expiry_ms && same_name(word, "ENX")) {
      options.keeps_expiry = true;
    } else if (!options.keeps_expiry && !has_expiry && same_name(word, "PERSIST")) {
      options.expiry_ms = 0;
    } else if (!has_expiry && at + 1 < args.size() && time_form_named(word)) {
      options.time_at = ++at;
    } else {
      return refuse(context, kSyntaxError);
    }
  }
  return options;
}

// Returns false after writing an error reply.
bool parse_increx_expiry(CommandContext& context, IncrexOptions& options) {
  const size_t at = options.time_at;
  if (at == 0) {
    if (options.keeps_expiry) context.reply.error("ERR ENX flag requires an expiration");
    return !options.keeps_expiry;
  }
  options.expiry_ms = positive_expiry_argument(context, at, *time_form_named(context.args[at - 1]));
  return options.expiry_ms.has_value();
}

void apply_increx_expiry(CommandContext& context, KeyRef& key, const IncrexOptions& options) {
  if (!options.expiry_ms || (options.keeps_expiry && key.expiry_ms() != 0)) return;
  const uint64_t expiry_ms = *options.expiry_ms;
  if (expiry_ms == 0 && key.expiry_ms() == 0) return;
  context.space.set_expiry(key, expiry_ms);
  context.events.also(expiry_ms == 0 ? "persist" : "expire");
}

bool expires_at_once(const CommandContext& context, const KeyRef& key,
                     const IncrexOptions& options) {
  if (options.keeps_expiry && key.exists && key.expiry_ms() != 0) return false;
  const uint64_t expiry_ms = options.expiry_ms.value_or(0);
  return expiry_ms != 0 && expiry_ms <= context.due_ms();
}

template <class Counter>
void increment_within_bounds(CommandContext& context, IncrexOptions options,
                             typename Counter::Number amount) {
  using Number = Counter::Number;
  const auto parse = std::bind_front(&parse_number<Counter>, std::ref(context));
  const auto is_valid = [](Number n) { return n >= Counter::kLowest && n <= Counter::kHighest; };
  Number lower = Counter::kLowest, upper = Counter::kHighest, before = 0;
  if (!is_valid(amount)) return context.reply.error("ERR BYFLOAT increment cannot be Infinity");
  if (!parse("LBOUND", options.lower, lower) || !parse("UBOUND", options.upper, upper)) return;
  if (lower > upper) return context.reply.error("ERR LBOUND can't be greater than UBOUND");
  if (!parse_increx_expiry(context, options)) return;

  auto key = open_string(context, 0);
  std::string scratch;
  if (!key || (key->exists && !parse("value", context.space.text(*key, scratch), before))) return;
  if (!is_valid(before)) return context.reply.error("ERR value cannot be Infinity");
  Number after = std::clamp<Number>(before + amount, lower, upper);
  if (after != before + amount && !options.saturates) {
    after = before;
  } else if (is_valid(after - before) && expires_at_once(context, *key, options)) {
    if (key->exists) context.space.remove(*key);
    context.events.set_event("del");
  } else if (is_valid(after - before) && Counter::store(context, *key, before, after)) {
    apply_increx_expiry(context, *key, options);
  } else {
    return context.reply.error(Counter::kTooFar);
  }
  context.reply.array(2);
  Counter::reply(context.reply, after);
  Counter::reply(context.reply, after - before);
}

void increx_command(CommandContext& context) {
  const auto options = increx_options(context);
  if (!options) return;
  if (options->by_float)
    return increment_within_bounds<FloatCounter>(context, *options, *options->by_float);
  increment_within_bounds<IntegerCounter>(context, *options, options->by_integer.value_or(1));
}

// ---- the table's entries

constexpr Bits kCounterFlags = command_flag::kWrite | command_flag::kDenyOom | command_flag::kFast |
                               command_flag::kConstantTime;

constexpr CommandSpec kCounterCommands[] = {
    CommandSpec("decr", 2, kCounterFlags, kKeyModified, &decr_command, "key", "1.0.0", "O(1)",
                "Subtracts 1 from a counter, treating a missing key as 0."),
    CommandSpec("decrby", 3, kCounterFlags, kKeyModified, &decrby_command, "key decrement:integer",
                "1.0.0", "O(1)",
                "Subtracts an integer from a counter, treating a missing key as 0."),
    CommandSpec("incr", 2, kCounterFlags, kKeyModified, &incr_command, "key", "1.0.0", "O(1)",
                "Adds 1 to a counter, treating a missing key as 0."),
    CommandSpec("incrby", 3, kCounterFlags, kKeyModified, &incrby_command, "key increment:integer",
                "1.0.0", "O(1)", "Adds an integer to a counter, treating a missing key as 0."),
    CommandSpec("incrbyfloat", 3, kCounterFlags, kKeyModified, &incrbyfloat_command,
                "key increment:double", "2.6.0", "O(1)",
                "Adds a floating-point amount to a numeric string, treating a missing key as 0."),
    CommandSpec("increx", -2, kCounterFlags, kKeyModified, &increx_command,
                "key increment<BYFLOAT=float:double|BYINT=integer:integer>? SATURATE? "
                "LBOUND=lowerbound? UBOUND=upperbound? "
                "expiration<EX=seconds:integer|PX=milliseconds:integer|EXAT=unix-time-seconds:unix-"
                "time|PXAT=unix-time-milliseconds:unix-time|PERSIST>? ENX?",
                "8.8.0", "O(1)",
                "Adds to a counter within optional bounds, and can change its TTL."),
};

}  // namespace

ConstList<CommandSpec> counter_commands() { return kCounterCommands; }

}  // namespace quorate::redis
