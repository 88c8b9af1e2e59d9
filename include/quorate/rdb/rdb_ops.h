// RdbOps is the part of TypeOps (protocol/table/type_ops.h) that converts between keys and RDB
// values, for DUMP, RESTORE and RDB files. Each type defines it in types/<type>/<type>_rdb.cc.
// The rest of this module parses and writes the format without knowing the key space.
//
// Thread: the shard's.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <string_view>

#include "quorate/coordinator/values/key_space.h"
#include "quorate/protocol/table/type_ops.h"
#include "quorate/rdb/rdb_input.h"
#include "quorate/rdb/rdb_output.h"
#include "quorate/rdb/rdb_value.h"

namespace quorate::redis {

// A large collection is written in pieces. Its value has one head and one count of all items, which
// the bytes of the pieces follow. The items are elements or, for a stream, listpacks. No write may
// change the key meanwhile.
struct PieceCursor {
  RdbEncoding encoding{};
  // The index in a list, the id in a stream, or the hash of the next element.
  StreamId position = {};
};
struct WrittenPiece {
  uint64_t items = 0;
  bool last = false;
};

// Each element counts this much more than its bytes, which limits the elements in a piece.
inline constexpr size_t kDumpedElementBytes = 8;

struct RdbOps {
  ValueType value_type;
  // Whether RESTORE refuses a value in which RdbVisitor::element() gets the same text twice.
  bool unique_elements;
  // Returns the encoding in which the key is written.
  RdbEncoding (&encoding)(coordinator::KeySpace&, const coordinator::KeyRef&);
  // The same for a key that is written in pieces. It must not visit every element.
  RdbEncoding (&encoding_of_pieces)(coordinator::KeySpace&, const coordinator::KeyRef&);
  // The encoding for servers that know no RDB version after 9. It may omit details, such as the
  // expiry of hash fields, which ReplicaOps::write_details then sends as commands.
  RdbEncoding rdb9_encoding;
  // Writes what follows the encoding byte. The encoding is one of the three above.
  void (&write)(RdbOutput&, coordinator::KeySpace&, const coordinator::KeyRef&, RdbEncoding);
  // Writes about `bytes` bytes and advances the cursor.
  WrittenPiece (&write_piece)(RdbOutput&, coordinator::KeySpace&, const coordinator::KeyRef&,
                              PieceCursor&, size_t bytes);
  // Reads what follows the encoding byte into the key. `expiry_ms` is the key's expiry, for a type
  // that stores it with the value. REQUIRES: the value is well-formed. The key does not exist, or
  // it is a collection of this type, to which the elements are added.
  void (&read)(RdbInput&, RdbEncoding, coordinator::KeySpace&, const coordinator::KeyRef&,
               uint64_t expiry_ms);
};

// Returns null if no type reads this encoding.
const TypeOps* type_with_encoding(const TypeTable& types, RdbEncoding encoding);

// Calls RdbOps::read and sets the key's expiry (Unix ms, or 0 for none). The returned key does not
// exist if the value is empty.
coordinator::KeyRef read_into_key(const RdbOps& ops, RdbInput& input, RdbEncoding encoding,
                                  coordinator::KeySpace& space, const object::Key& key,
                                  uint64_t expiry_ms);

// Writes what follows the name of a key that is written in pieces.
void write_piece_head(RdbOutput& output, RdbEncoding encoding);

// ---- parts for the implementations

// RdbOps::encoding for a type that is always written in the same encoding.
template <RdbEncoding Encoding>
RdbEncoding fixed_encoding(coordinator::KeySpace& /*space*/, const coordinator::KeyRef& /*key*/) {
  return Encoding;
}

// RdbOps::write_piece for a type whose elements are ordered by the hashes of their names. It calls
// `write_element` for each live element. Elements may expire between pieces, so the cursor is a
// hash and not a rank.
WrittenPiece write_hashed_piece(
    RdbOutput& output, coordinator::KeySpace& space, const coordinator::KeyRef& key,
    PieceCursor& cursor, size_t bytes,
    const std::function<void(std::string_view name, const storage::EntryState&)>& write_element);

}  // namespace quorate::redis
