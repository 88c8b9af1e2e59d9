// Converts JSON text (RFC 8259) to canonical text (json_text.h). Of duplicate members, the last
// value counts and the first position. Thread: any.
#pragma once

#include <cstddef>
#include <expected>
#include <string>
#include <string_view>

#include "quorate/types/json/json_text.h"

namespace quorate::redis::json {

inline constexpr const char* kTooDeep = "ERR recursion limit exceeded: 128 levels at most";

struct Value {
  std::string text;
  unsigned depth = 0;
};

// The error is the text of a reply.
std::expected<Value, std::string> parse(std::string_view text,
                                        size_t bytes_max = kArgumentBytesMax);
// The same, but it throws a Refusal.
Value parse_argument(std::string_view text);

}  // namespace quorate::redis::json
