// Converts between strings and RDB values.
#include <cstddef>
#include <cstdint>
#include <string>

#include "quorate/rdb/rdb_ops.h"

#include "types/string/string_type.h"

namespace quorate::redis {
namespace {

using coordinator::KeyRef;
using coordinator::KeySpace;

void write_string_value(RdbOutput& output, KeySpace& space, const KeyRef& key,
                        RdbEncoding /*encoding*/) {
  std::string scratch;
  output.text(space.text(key, scratch));
}

// RDB has no way to divide a string, so the first piece is the last.
WrittenPiece write_string_piece(RdbOutput& output, KeySpace& space, const KeyRef& key,
                                PieceCursor& cursor, size_t /*bytes*/) {
  write_string_value(output, space, key, cursor.encoding);
  return {.items = 1, .last = true};
}

void read_string_value(RdbInput& input, RdbEncoding /*encoding*/, KeySpace& space,
                       const KeyRef& key, uint64_t expiry_ms) {
  std::string scratch;
  KeyRef written = key;
  space.put(written, input.string(scratch), expiry_ms);
}

}  // namespace

constinit const RdbOps kStringRdb{
    .value_type = ValueType::string,
    .unique_elements = false,
    .encoding = fixed_encoding<RdbEncoding::string>,
    .encoding_of_pieces = fixed_encoding<RdbEncoding::string>,
    .rdb9_encoding = RdbEncoding::string,
    .write = write_string_value,
    .write_piece = write_string_piece,
    .read = read_string_value,
};

}  // namespace quorate::redis
