// Converts between strings and RDB values.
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
    .module_refusal = refuse_module_value,
    .encoding = fixed_encoding<RdbEncoding::string>,
    .encoding_of_pieces = fixed_encoding<RdbEncoding::string>,
    .rdb9_encoding = RdbEncoding::string,
    .write = write_string_value,
    .write_piece = write_texts<&DumpedElement::value>,  // unused: RDB cannot divide a string
    .write_tail = write_no_tail,
    .read = read_string_value,
};

}  // namespace quorate::redis
