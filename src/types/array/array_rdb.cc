// Converts between arrays and RDB values.
#include <cstdint>
#include <span>
#include <string_view>

#include "quorate/rdb/rdb_array.h"
#include "quorate/rdb/rdb_ops.h"

#include "types/array/array_ref.h"
#include "types/array/array_type.h"

namespace quorate::redis {
namespace {

void write_array_value(RdbOutput& output, coordinator::KeySpace& space,
                       const coordinator::KeyRef& key, RdbEncoding /*encoding*/) {
  const ArrayRef array(space, key);
  output.length(array.count());
  write_array_cursor(output, array.cursor());
  array.visit({}, [&](uint64_t index, std::string_view value) {
    write_array_item(output, index, value);
    return true;
  });
}

uint64_t write_array_piece(RdbOutput& output, std::span<const DumpedElement> elements,
                           RdbEncoding /*encoding*/) {
  for (const DumpedElement& element : elements) {
    write_array_item(output, ArrayId::index_in(element.name), element.value);
  }
  return elements.size();
}

// Adds the value that it visits to a key.
class ArrayFiller final : public RdbVisitor {
 public:
  ArrayFiller(coordinator::KeySpace& space, const coordinator::KeyRef& key) : array_(space, key) {}

  void array_cursor(uint64_t cursor) override { cursor_ = cursor; }
  void array_item(uint64_t index, std::string_view text) override { array_.set(index, text); }
  void finish() {
    if (cursor_ != array_.cursor() && array_.exists()) array_.set_cursor(cursor_);
  }

 private:
  ArrayRef array_;
  uint64_t cursor_ = 0;
};

void read_array_value(RdbInput& input, RdbEncoding /*encoding*/, coordinator::KeySpace& space,
                      const coordinator::KeyRef& key, uint64_t /*expiry_ms*/) {
  ArrayFiller filler(space, key);
  read_array(input, filler);
  filler.finish();
}

}  // namespace

constinit const RdbOps kArrayRdb{
    .value_type = ValueType::array,
    .unique_elements = false,
    .module_refusal = refuse_module_value,
    .encoding = fixed_encoding<RdbEncoding::array>,
    .encoding_of_pieces = fixed_encoding<RdbEncoding::array>,
    .rdb9_encoding = RdbEncoding::array,
    .write = write_array_value,
    .write_piece = write_array_piece,
    .write_tail = write_no_tail,
    .read = read_array_value,
};

}  // namespace quorate::redis
