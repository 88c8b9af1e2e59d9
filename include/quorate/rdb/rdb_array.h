// Reads and writes the arrays of Redis 8.8 in the RDB format (RdbEncoding::array):
//
//   array  = count, cursor, item …
//   cursor = 0 | 1, the index that ARINSERT has used last
//   item   = index, 0 or 3, text | index, 1, fixed64 | index, 2, binary_double
//
// The numbers are RDB lengths. Items may have any order, and the last item of an index counts.
// Redis does not start from a file that has an array without items.
//
// Here, as in ARNEXT, a cursor is the index that ARINSERT uses next. Thread: any.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

#include "quorate/rdb/rdb_input.h"
#include "quorate/rdb/rdb_output.h"
#include "quorate/rdb/rdb_value.h"

namespace quorate::redis {

inline constexpr uint64_t kArrayIndexMax = UINT64_MAX - 1;
// The element in which a key stores a cursor other than 0, as a big-endian number.
inline constexpr std::string_view kArrayCursorId{"A\0", 2};

// Reads what follows the encoding byte.
void read_array(RdbInput& input, RdbVisitor& visitor);

// Returns the double in which Redis stores this value, if it does. AROP computes with that number.
std::optional<double> array_double_in(std::string_view text);

void write_array_cursor(RdbOutput& output, uint64_t cursor);
void write_array_item(RdbOutput& output, uint64_t index, std::string_view text);

}  // namespace quorate::redis
