// Parses the options of the TS.* commands. As in RedisTimeSeries, an option is found by its keyword
// at any position, and unknown words are ignored. Errors have the texts of replies. Thread: any.
#pragma once

#include <cstdint>
#include <expected>
#include <optional>
#include <string_view>

#include "quorate/engine/engine_settings.h"
#include "quorate/protocol/resp/request_parser.h"

#include "types/time_series/series_root.h"

namespace quorate::redis::series {

struct ParseError {
  constexpr ParseError() = default;
  // NOLINTBEGIN(google-explicit-constructor): A text stands for its error.
  constexpr ParseError(const char* reply) : text(reply) {}
  constexpr ParseError(std::string_view reply, bool of_arity = false)
      : text(reply), is_wrong_arity(of_arity) {}
  // NOLINTEND(google-explicit-constructor)

  bool empty() const { return text.empty(); }

  std::string_view text;
  bool is_wrong_arity = false;  // reply_failure() then writes a text that names the command.
};

template <class Value>
using Parsed = std::expected<Value, ParseError>;

inline constexpr ParseError kWrongArity{"ERR wrong number of arguments", true};

// Returns the words behind the first occurrence of the keyword, if there is one.
std::optional<Args> after(Args words, std::string_view keyword);
// Returns the words before the first occurrence of the keyword, or all.
Args before(Args words, std::string_view keyword);

// A non-negative integer.
std::optional<uint64_t> parse_time(std::string_view word);
// A finite number or NaN.
std::optional<double> parse_value(std::string_view word);
// Two timestamps, of which the first may be "-" and the second "+".
Parsed<TimeRange> parse_time_range(std::string_view from, std::string_view to);
// Returns `unset` if the option is absent.
Parsed<DuplicatePolicy> parse_policy(Args words, std::string_view keyword);

Root default_root(const EngineSettings& settings);
// Returns `root` with the settings that the options of TS.CREATE change.
Parsed<Root> parse_settings(Args words, Root root);
// Returns no labels if the option is absent.
Parsed<Labels> parse_labels(Args words);

}  // namespace quorate::redis::series
