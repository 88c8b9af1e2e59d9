// Converts between sets and RDB values.
#include <cstdint>
#include <string_view>

#include "quorate/rdb/rdb_ops.h"
#include "quorate/types/set/set_ref.h"

#include "types/set/set_type.h"

namespace quorate::redis {
namespace {

using coordinator::KeyRef;
using coordinator::KeySpace;

void write_set_value(RdbOutput& output, KeySpace& space, const KeyRef& key,
                     RdbEncoding /*encoding*/) {
  const SetRef set(space, key);
  output.length(set.size());
  set.visit([&](std::string_view member, std::string_view, uint64_t) {
    output.text(member);
    return true;
  });
}

// Adds the value that it visits to a key.
class SetFiller final : public RdbVisitor {
 public:
  SetFiller(KeySpace& space, const KeyRef& key) : set_(space, key) {}
  void element(std::string_view text) override { set_.add(text); }

 private:
  SetRef set_;
};

}  // namespace

constinit const RdbOps kSetRdb{
    .value_type = ValueType::set,
    .unique_elements = true,
    .module_refusal = refuse_module_value,
    .encoding = fixed_encoding<RdbEncoding::set>,
    .encoding_of_pieces = fixed_encoding<RdbEncoding::set>,
    .rdb9_encoding = RdbEncoding::set,
    .write = write_set_value,
    .write_piece = write_texts<&DumpedElement::name>,
    .write_tail = write_no_tail,
    .read = read_with<SetFiller>,
};

}  // namespace quorate::redis
