// The functions that expressions of FT.AGGREGATE can call. They work on bytes, not characters, and
// times are Unix seconds in UTC. Errors: Refusal. Thread: pure functions.
#pragma once

#include <cstddef>
#include <span>
#include <string_view>

#include "search/base/value.h"

namespace quorate::redis::search {

// The size of an operand, and of a string that a function builds.
inline constexpr size_t kComputedBytesMax = 1 << 20;

struct Function {
  std::string_view name;
  size_t arguments_min = 0, arguments_max = 0;
  Value (*call)(std::span<const Value> arguments) = nullptr;
  // Otherwise the result is null if an argument is, and `call` is not used.
  bool accepts_null = false;
};

// Returns null if there is no such function.
const Function* find_function(std::string_view name);

// Returns the size of the value, and refuses one beyond kComputedBytesMax.
size_t check_operand(const Value& value);
// Refuses a value that is no number and no string of one.
double require_number(const Value& value);
bool is_true(const Value& value);
inline Value truth(bool holds) { return {holds ? 1.0 : 0.0}; }

}  // namespace quorate::redis::search
