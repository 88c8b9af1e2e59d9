// RdbOps is the part of TypeOps (protocol/table/type_ops.h) that converts between keys and RDB
// values, for DUMP, RESTORE and RDB files. Each type defines it in types/<type>/<type>_rdb.cc.
// The rest of this module parses and writes the format without knowing the key space.
//
// Thread: the shard's.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/coordinator/values/key_space.h"
#include "quorate/protocol/table/type_ops.h"
#include "quorate/rdb/rdb_input.h"
#include "quorate/rdb/rdb_output.h"
#include "quorate/rdb/rdb_reader.h"
#include "quorate/rdb/rdb_value.h"

namespace quorate::redis {

// A live element of a collection that is written in pieces.
struct DumpedElement {
  std::string name, value;
  uint64_t expiry_ms = 0;
};

struct RdbOps {
  ValueType value_type;
  // Whether RESTORE refuses a value in which RdbVisitor::element() gets the same text twice.
  bool unique_elements;
  // Returns the rule that the fields break, or an empty text if they form a value of this type.
  std::string_view (&module_refusal)(const ModuleValue&);
  // Returns the encoding in which the key is written.
  RdbEncoding (&encoding)(coordinator::KeySpace&, const coordinator::KeyRef&);
  // The same for a key that is written in pieces. It must not visit every element.
  RdbEncoding (&encoding_of_pieces)(coordinator::KeySpace&, const coordinator::KeyRef&);
  // The encoding for servers that know no RDB version after 9. It may omit details, such as the
  // expiry of hash fields, which ReplicaOps::write_details then sends as commands.
  RdbEncoding rdb9_encoding;
  // Writes what follows the encoding byte. The encoding is one of the three above, or what
  // RdbOrigin::encoding_for() makes of them.
  void (&write)(RdbOutput&, coordinator::KeySpace&, const coordinator::KeyRef&, RdbEncoding);
  // A large collection is written as a head, the count of all items, pieces of items, and a tail.
  // This writes one piece and returns the number of its items, which are elements or listpacks.
  uint64_t (&write_piece)(RdbOutput&, std::span<const DumpedElement>, RdbEncoding);
  // The key has all its metadata and its first element, but may lack `omitted` later elements.
  void (&write_tail)(RdbOutput&, coordinator::KeySpace&, const coordinator::KeyRef&, RdbEncoding,
                     uint64_t omitted);
  // Reads what follows the encoding byte into the key. `expiry_ms` is the key's expiry, for a type
  // that stores it with the value. REQUIRES: the value is well-formed. The key does not exist, or
  // it is a collection of this type, to which the elements are added.
  void (&read)(RdbInput&, RdbEncoding, coordinator::KeySpace&, const coordinator::KeyRef&,
               uint64_t expiry_ms);
};

// Returns null if no type reads the value at which `input` stands.
const TypeOps* type_with_encoding(const TypeTable& types, RdbEncoding encoding, RdbInput& input);

// Calls RdbOps::read and sets the key's expiry (Unix ms, or 0 for none). The returned key does not
// exist if the value is empty.
coordinator::KeyRef read_into_key(const RdbOps& ops, RdbInput& input, RdbEncoding encoding,
                                  coordinator::KeySpace& space, const object::Key& key,
                                  uint64_t expiry_ms);

// Whether the key is an array that has only its cursor, which a merge of concurrent writes can
// leave behind. RDB cannot express it, so dumps and Redis replicas omit it. REQUIRES: it exists.
bool is_empty_array(const coordinator::KeySpace& space, const coordinator::KeyRef& key);

// ---- large collections

// Whether the key is too large for one command, and RDB can divide it.
bool is_dumped_in_pieces(coordinator::KeySpace& space, const coordinator::KeyRef& key);
// Writes everything of a file's key that precedes the count of its items.
void write_piece_head(RdbOutput& output, std::string_view name, RdbEncoding encoding,
                      uint64_t expiry_ms);

// RdbPiece collects the visible elements of one range of a collection, in any order.
class RdbPiece {
 public:
  RdbPiece(const coordinator::KeySpace& space, const TypeOps& type);

  // Whether the element belongs in the tail, as the consumer groups of a stream do.
  bool is_metadata(const storage::ElementView& element) const {
    return backlog_ && (element.id < backlog_->from || element.id >= backlog_->until);
  }
  // Copies the element, or returns false if it has expired. REQUIRES: it is not metadata.
  bool add(const storage::ElementView& element);
  // Keeps the metadata that precedes the items, which only an array has. REQUIRES: it is metadata.
  void add_metadata(const storage::ElementView& element);
  // Returns the number of items. `is_first` says that the range begins the collection.
  uint64_t write(RdbOutput& output, RdbEncoding encoding, bool is_first);

 private:
  const coordinator::KeySpace& space_;
  const TypeOps& type_;
  const std::optional<object::ElementRange> backlog_;
  std::vector<DumpedElement> elements_;
  uint64_t array_cursor_ = 0;
};

// ---- parts for the implementations

// RdbOps::encoding for a type that is always written in the same encoding.
template <RdbEncoding Encoding>
RdbEncoding fixed_encoding(coordinator::KeySpace& /*space*/, const coordinator::KeyRef& /*key*/) {
  return Encoding;
}

// RdbOps::write_piece for a type whose items are just the names or the values of its elements.
template <std::string DumpedElement::* Text>
uint64_t write_texts(RdbOutput& output, std::span<const DumpedElement> elements,
                     RdbEncoding /*encoding*/) {
  for (const DumpedElement& element : elements) output.text(element.*Text);
  return elements.size();
}

// RdbOps::read for a type with an RdbVisitor that adds the value that it visits to a key.
template <class Filler>
void read_with(RdbInput& input, RdbEncoding encoding, coordinator::KeySpace& space,
               const coordinator::KeyRef& key, uint64_t /*expiry_ms*/) {
  Filler filler(space, key);
  read_value(input, encoding, filler);
}

inline std::string_view refuse_module_value(const ModuleValue& /*value*/) {
  return "its type belongs to no module";
}

inline void write_no_tail(RdbOutput& /*output*/, coordinator::KeySpace& /*space*/,
                          const coordinator::KeyRef& /*key*/, RdbEncoding /*encoding*/,
                          uint64_t /*omitted*/) {}

}  // namespace quorate::redis
