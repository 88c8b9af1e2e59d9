// Parses the options of the TS.* commands. As in RedisTimeSeries, an option is found by its keyword
// at any position, and unknown words are ignored. Errors are the texts of replies. Thread: any.
#pragma once

#include <cstdint>
#include <expected>
#include <optional>
#include <string_view>

#include "quorate/engine/engine_settings.h"
#include "quorate/protocol/resp/request_parser.h"

#include "types/time_series/series_root.h"

namespace quorate::redis::series {

template <class Value>
using Parsed = std::expected<Value, std::string_view>;

// This error stands for the one about the number of arguments, which names the command.
inline constexpr std::string_view kWrongArity = "ERR wrong number of arguments";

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
