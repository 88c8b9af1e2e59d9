// Parses the arguments that several array commands have, and writes indexes as Redis 8.8 does.
//
// A function that takes a CommandContext and returns no value has written the error reply. Thread:
// the shard's.
#pragma once

#include <algorithm>
#include <charconv>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "quorate/engine/arguments.h"

#include "types/array/array_ref.h"
#include "types/command_parts.h"

namespace quorate::redis {

// Like Redis, this accepts leading white space and zeros, a sign, and anything after a zero byte.
inline std::optional<uint64_t> parse_array_index(std::string_view word) {
  uint64_t index = 0;
  const auto is_parsed = [&] {
    const auto [stop, error] = std::from_chars(word.data(), word.data() + word.size(), index);
    return error == std::errc{} && (stop == word.data() + word.size() || *stop == '\0');
  };
  if (is_parsed()) [[likely]]
    return index;
  word.remove_prefix(std::min(word.size(), word.find_first_not_of(" \t\n\v\f\r")));
  const bool is_negative = word.starts_with('-');
  if (is_negative || word.starts_with('+')) word.remove_prefix(1);
  if (!is_parsed() || (is_negative && index != 0)) return std::nullopt;
  return index;
}

inline std::optional<uint64_t> array_index_argument(CommandContext& context, size_t at,
                                                    uint64_t most = kArrayIndexMax) {
  const auto index = parse_array_index(context.args[at]);
  if (index && *index <= most) return index;
  return refuse(context, "ERR invalid array index");
}

// Parses the arguments at `at` and after it.
inline std::optional<ArraySpan> array_span_argument(CommandContext& context, size_t at) {
  const auto first = array_index_argument(context, at);
  const auto last = first ? array_index_argument(context, at + 1) : std::nullopt;
  if (!first || !last) return std::nullopt;
  return ArraySpan{*first, *last};
}

// Parses the number that follows LIMIT.
inline std::optional<size_t> array_limit_argument(CommandContext& context, size_t at) {
  const auto limit = integer_argument(context, at);
  if (!limit) return std::nullopt;
  if (*limit > 0) return static_cast<size_t>(*limit);
  return refuse(context, "ERR LIMIT must be positive");
}

inline void reply_unsigned(ReplyWriter& reply, uint64_t number) {
  if (number > INT64_MAX) return reply.big_number(std::to_string(number));
  reply.integer(static_cast<int64_t>(number));
}

}  // namespace quorate::redis
