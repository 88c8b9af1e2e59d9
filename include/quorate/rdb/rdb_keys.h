// Keys of the key space as serialised values, and back: the one place that knows both. A type that
// is new to the key space gets its lines in the four functions of rdb_keys.cc that say so.
//
// Thread: the shard's.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string_view>
#include <variant>

#include "quorate/coordinator/values/hash_ref.h"
#include "quorate/coordinator/values/key_space.h"
#include "quorate/coordinator/values/list_ref.h"
#include "quorate/coordinator/values/set_ref.h"
#include "quorate/coordinator/values/sorted_set_ref.h"
#include "quorate/rdb/rdb_output.h"
#include "quorate/rdb/rdb_value.h"

namespace quorate::redis {

// How a key that exists is written: the encoding, and what follows it.
RdbEncoding encoding_of(coordinator::KeySpace& space, const coordinator::KeyRef& key);
void write_value(RdbOutput& output, coordinator::KeySpace& space, const coordinator::KeyRef& key,
                 RdbEncoding encoding);
// The same key for servers that know no later version of RDB than 9. It lacks what fields of hashes
// and streams have had since: when fields expire, and some counts.
RdbEncoding early_encoding(RdbEncoding encoding);

// A large collection is written in pieces: a head, the number of items in all pieces, and their
// bytes. The items are elements or, of a stream, listpacks. No write may change the key meanwhile.
struct PieceCursor {
  RdbEncoding encoding{};
  // The index in a list, the id in a stream, or the hash of the next element.
  StreamId position = {};
};
struct WrittenPiece {
  uint64_t items = 0;
  bool last = false;
};
// Like encoding_of(), without looking at each field of a hash.
RdbEncoding encoding_of_pieces(coordinator::KeySpace& space, const coordinator::KeyRef& key);
// What follows the key's name.
void write_piece_head(RdbOutput& output, RdbEncoding encoding);
// Writes about `bytes` bytes and advances the cursor. REQUIRES: the key is a collection.
WrittenPiece write_piece(RdbOutput& output, coordinator::KeySpace& space,
                         const coordinator::KeyRef& key, PieceCursor& cursor, size_t bytes);

// Makes a key of the value that it visits.
class KeyFiller final : public RdbVisitor {
 public:
  // Expiry: Unix ms, 0: none. REQUIRES: the key does not exist, or is a collection of the value's
  // type, to which the elements are added.
  KeyFiller(coordinator::KeySpace& space, const object::Key& key, uint64_t expiry_ms)
      : space_(space), key_(key), expiry_ms_(expiry_ms) {}
  // Call it when the whole value has been read. Returns the key; it does not exist if the value is
  // empty.
  coordinator::KeyRef finish();

  void type(ValueType type) override;
  void string(std::string_view text) override;
  void element(std::string_view text) override;
  void member(std::string_view text, double score) override;
  void field(std::string_view name, std::string_view value, uint64_t expiry_ms) override;
  void stream(StreamValue&& value) override;

 private:
  coordinator::KeySpace& space_;
  object::Key key_;
  uint64_t expiry_ms_;
  // Nothing while the value is a string.
  std::variant<std::monostate, coordinator::HashRef, coordinator::ListRef, coordinator::SetRef,
               coordinator::SortedSetRef>
      collection_;
};

}  // namespace quorate::redis
