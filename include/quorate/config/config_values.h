// These functions parse the values of directives, with Redis's error texts, and format them so that
// they parse back to the same value.
//
// An error contains only the reason ("argument must be a memory value"); the caller adds the
// directive and the place. Thread: pure functions.
#pragma once

#include <cstdint>
#include <fmt/format.h>
#include <span>
#include <string>
#include <string_view>

#include "quorate/runtime/error.h"

namespace quorate::server {

using Words = std::span<const std::string_view>;

[[nodiscard]] bool equal_nocase(std::string_view a, std::string_view b);

[[nodiscard]] runtime::Result<bool> parse_yes_no(std::string_view text);
// Accepts only canonical decimals. As in Redis, "07" and "+7" are rejected.
[[nodiscard]] runtime::Result<int64_t> parse_integer(std::string_view text, int64_t min,
                                                     int64_t max);
// Parses digits with an optional case-insensitive unit (b, k, kb, m, mb, g or gb), where k is 1000
// and kb is 1024. The result is at most INT64_MAX bytes.
[[nodiscard]] runtime::Result<uint64_t> parse_memory(std::string_view text, uint64_t min,
                                                     uint64_t max);
[[nodiscard]] runtime::Result<uint32_t> parse_octal(std::string_view text, uint32_t max);
// Returns the index of `text` in `words`, ignoring case.
[[nodiscard]] runtime::Result<size_t> parse_choice(std::string_view text, Words words);

// Accepts only finite numbers.
[[nodiscard]] runtime::Result<double> parse_decimal(std::string_view text);

// Accepts the name of a file without a directory.
[[nodiscard]] runtime::Result<std::string> parse_file_name(std::string_view text,
                                                           std::string_view directive);

// A decimal is written as the shortest one that parses back to the same number.
[[nodiscard]] std::string join(const auto& values, std::string_view between) {
  return fmt::format("{}", fmt::join(values, between));
}

}  // namespace quorate::server
