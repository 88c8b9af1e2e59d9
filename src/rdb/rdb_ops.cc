#include "quorate/rdb/rdb_ops.h"

#include <algorithm>
#include <cstdint>
#include <string>
#include <string_view>

#include "quorate/coordinator/values/collection_ref.h"
#include "quorate/protocol/resp/byte_order.h"
#include "quorate/rdb/rdb_array.h"
#include "quorate/rdb/rdb_file.h"
#include "quorate/rdb/rdb_reader.h"

namespace quorate::redis {

const TypeOps* type_with_encoding(const TypeTable& types, RdbEncoding encoding, RdbInput& input) {
  const auto value_type = type_of(encoding, input);
  return types.find([&](const TypeOps& type) { return type.rdb.value_type == value_type; });
}

coordinator::KeyRef read_into_key(const RdbOps& ops, RdbInput& input, RdbEncoding encoding,
                                  coordinator::KeySpace& space, const object::Key& key,
                                  uint64_t expiry_ms) {
  ops.read(input, encoding, space, space.open(key), expiry_ms);
  coordinator::KeyRef ref = space.open(key);
  if (ref.exists && ref.expiry_ms() != expiry_ms) space.set_expiry(ref, expiry_ms);
  return ref;
}

bool is_empty_array(const coordinator::KeySpace& space, const coordinator::KeyRef& key) {
  return key.type() == storage::ElementType::array && space.size(key) == 1 &&
         space.element(key, kArrayCursorId).has_value();
}

bool is_dumped_in_pieces(coordinator::KeySpace& space, const coordinator::KeyRef& key) {
  const storage::Collection* const elements = key.entry->collection();
  return elements != nullptr && key.type() != storage::ElementType::string &&
         !storage::is_composite(key.type()) && space.store().core().is_large(*elements);
}

void write_piece_head(RdbOutput& output, std::string_view name, RdbEncoding encoding,
                      uint64_t expiry_ms) {
  begin_key(output, {.name = std::string(name), .encoding = encoding, .expiry_ms = expiry_ms});
  // With 1 as the earliest expiry, the relative expiry of each field equals its absolute one.
  if (encoding == RdbEncoding::hash_expiring) output.fixed64(1);
}

RdbPiece::RdbPiece(const coordinator::KeySpace& space, const TypeOps& type)
    : space_(space), type_(type), backlog_(storage::Collection::backlog_of(type.tag)) {}

bool RdbPiece::add(const storage::ElementView& element) {
  const uint64_t expiry_ms = element.state.expiry_ms;
  if (expiry_ms != 0 && expiry_ms <= space_.due_ms()) return false;
  std::string scratch;
  elements_.push_back({std::string(coordinator::CollectionRef::name_of(element)),
                       std::string(space_.text(element.state, scratch)), expiry_ms});
  return true;
}

void RdbPiece::add_metadata(const storage::ElementView& element) {
  std::string scratch;
  if (element.id == kArrayCursorId) array_cursor_ = big_endian(space_.text(element.state, scratch));
}

uint64_t RdbPiece::write(RdbOutput& output, RdbEncoding encoding, bool is_first) {
  if (is_first && encoding == RdbEncoding::array) write_array_cursor(output, array_cursor_);
  if (type_.ordered && !std::ranges::is_sorted(elements_, {}, &DumpedElement::name)) {
    std::ranges::sort(elements_, {}, &DumpedElement::name);
  }
  return type_.rdb.write_piece(output, elements_, encoding);
}

}  // namespace quorate::redis
