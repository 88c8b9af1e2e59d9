// Converts between lists and RDB values.
#include <string_view>

#include "quorate/rdb/rdb_ops.h"
#include "quorate/types/list/list_ref.h"

#include "types/list/list_type.h"

namespace quorate::redis {
namespace {

using coordinator::KeyRef;
using coordinator::KeySpace;

void write_list_value(RdbOutput& output, KeySpace& space, const KeyRef& key,
                      RdbEncoding /*encoding*/) {
  const ListRef list(space, key);
  output.length(list.size());
  list.visit_from(0, ListRef::Way::forward, [&](std::string_view value) {
    output.text(value);
    return true;
  });
}

// Adds the value that it visits to a key.
class ListFiller final : public RdbVisitor {
 public:
  ListFiller(KeySpace& space, const KeyRef& key) : list_(space, key) {}
  void element(std::string_view text) override { list_.push(ListRef::End::back, text); }

 private:
  ListRef list_;
};

}  // namespace

constinit const RdbOps kListRdb{
    .value_type = ValueType::list,
    .unique_elements = false,
    .module_refusal = refuse_module_value,
    .encoding = fixed_encoding<RdbEncoding::list>,
    .encoding_of_pieces = fixed_encoding<RdbEncoding::list>,
    .rdb9_encoding = RdbEncoding::list,
    .write = write_list_value,
    .write_piece = write_texts<&DumpedElement::value>,
    .write_tail = write_no_tail,
    .read = read_with<ListFiller>,
};

}  // namespace quorate::redis
