#include "quorate/engine/set_options.h"

#include <array>
#include <utility>

#include "quorate/protocol/table/command_table.h"
#include "quorate/runtime/assert.h"

namespace quorate::redis {
namespace {

using Condition = SetOptions::Condition;
using Expiry = SetOptions::Expiry;

constexpr size_t kGetexOptionsBegin = 2;

constexpr std::array<std::pair<std::string_view, Expiry>, 4> kTimeOptions{{
    {"EX", Expiry::ex},
    {"PX", Expiry::px},
    {"EXAT", Expiry::exat},
    {"PXAT", Expiry::pxat},
}};

// An option may be repeated but not contradicted.
template <class Choice>
bool choose(Choice& chosen, Choice unset, Choice now) {
  if (chosen != unset && chosen != now) return false;
  chosen = now;
  return true;
}

bool parse_time_option(SetOptions& options, Args args, size_t& at) {
  for (const auto& [name, expiry] : kTimeOptions) {
    if (!same_name(args[at], name)) continue;
    if (at + 1 == args.size() || !choose(options.expiry, Expiry::unsaid, expiry)) return false;
    options.time_argument = ++at;
    return true;
  }
  return false;
}

bool parse_comparison(SetOptions& options, ValueComparison comparison, Args args, size_t& at) {
  if (options.match_argument != 0 && options.comparison != comparison) return false;
  options.comparison = comparison;
  options.match_argument = ++at;
  return at < args.size() && choose(options.condition, Condition::always, Condition::if_matching);
}

}  // namespace

std::optional<ValueComparison> ValueComparison::named(std::string_view option) {
  if (same_name(option, "IFEQ")) return ValueComparison{};
  if (same_name(option, "IFNE")) return ValueComparison{.equal = false};
  if (same_name(option, "IFDEQ")) return ValueComparison{.by_digest = true};
  if (same_name(option, "IFDNE")) return ValueComparison{.equal = false, .by_digest = true};
  return std::nullopt;
}

std::optional<TimeForm> time_form_named(std::string_view option) {
  for (const auto& [name, expiry] : kTimeOptions) {
    if (same_name(option, name)) return SetOptions{.expiry = expiry}.time_form();
  }
  return std::nullopt;
}

TimeForm SetOptions::time_form() const {
  QUORATE_ASSERT(expiry != Expiry::unsaid && expiry != Expiry::keep && expiry != Expiry::persist);
  const bool seconds = expiry == Expiry::ex || expiry == Expiry::exat;
  const bool from_now = expiry == Expiry::ex || expiry == Expiry::px;
  return {seconds ? TimeForm::Unit::seconds : TimeForm::Unit::milliseconds,
          from_now ? TimeForm::From::now : TimeForm::From::epoch};
}

std::optional<SetOptions> parse_set_options(Args args, size_t begin) {
  SetOptions options;
  for (size_t at = begin; at < args.size(); ++at) {
    bool fits = true;
    if (same_name(args[at], "NX")) {
      fits = choose(options.condition, Condition::always, Condition::if_absent);
    } else if (same_name(args[at], "XX")) {
      fits = choose(options.condition, Condition::always, Condition::if_present);
    } else if (const auto comparison = ValueComparison::named(args[at])) {
      fits = parse_comparison(options, *comparison, args, at);
    } else if (same_name(args[at], "GET")) {
      options.get = true;
    } else if (same_name(args[at], "KEEPTTL")) {
      fits = choose(options.expiry, Expiry::unsaid, Expiry::keep);
    } else {
      fits = parse_time_option(options, args, at);
    }
    if (!fits) return std::nullopt;
  }
  return options;
}

std::optional<SetOptions> parse_getex_options(Args args) {
  SetOptions options;
  for (size_t at = kGetexOptionsBegin; at < args.size(); ++at) {
    const bool fits = same_name(args[at], "PERSIST")
                          ? choose(options.expiry, Expiry::unsaid, Expiry::persist)
                          : parse_time_option(options, args, at);
    if (!fits) return std::nullopt;
  }
  return options;
}

}  // namespace quorate::redis
