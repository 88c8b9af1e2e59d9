#include "quorate/rdb/rdb_ops.h"

#include <cstddef>
#include <cstdint>
#include <functional>
#include <string_view>
#include <utility>

#include "quorate/coordinator/values/collection_ref.h"
#include "quorate/rdb/rdb_reader.h"

namespace quorate::redis {

const TypeOps* type_with_encoding(const TypeTable& types, RdbEncoding encoding) {
  const auto value_type = type_of(encoding);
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

// With 1 as the earliest expiry, the relative expiry of each field equals its absolute one.
void write_piece_head(RdbOutput& output, RdbEncoding encoding) {
  if (encoding == RdbEncoding::hash_expiring) output.fixed64(1);
}

WrittenPiece write_hashed_piece(
    RdbOutput& output, coordinator::KeySpace& space, const coordinator::KeyRef& key,
    PieceCursor& cursor, size_t bytes,
    const std::function<void(std::string_view name, const storage::EntryState&)>& write_element) {
  const coordinator::CollectionRef collection(space, key, key.type());
  const storage::Collection& elements = collection.elements();
  WrittenPiece piece;
  uint64_t visited = 0;
  uint64_t& at = cursor.position.ms;
  piece.last = elements.tree().scan(uint64_t{at}, [&](uint64_t hash, const auto& element) {
    const bool full = visited != 0 && output.size() + visited * kDumpedElementBytes >= bytes;
    if (std::exchange(at, hash) != hash && full) return false;
    ++visited;
    if (!elements.is_shown(element) || !collection.is_live(element.state)) return true;
    ++piece.items;
    write_element(coordinator::CollectionRef::name_of(element), element.state);
    return true;
  });
  return piece;
}

}  // namespace quorate::redis
