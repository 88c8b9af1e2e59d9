// Converts between hashes and RDB values.
#include <algorithm>
#include <cstdint>
#include <span>
#include <string_view>

#include "quorate/rdb/rdb_ops.h"
#include "quorate/types/hash/hash_ref.h"

#include "types/hash/hash_type.h"

namespace quorate::redis {
namespace {

using coordinator::KeyRef;
using coordinator::KeySpace;

// What precedes the fields in an RDB value.
struct HashHead {
  uint64_t fields = 0;
  uint64_t first_expiry_ms = UINT64_MAX;  // UINT64_MAX if no field expires.
};

HashHead hash_head_of(const HashRef& hash) {
  if (hash.elements().next_expiry_ms() == UINT64_MAX) return {.fields = hash.size()};
  HashHead head;
  hash.visit([&](std::string_view, std::string_view, uint64_t expiry_ms) {
    ++head.fields;
    if (expiry_ms != 0) head.first_expiry_ms = std::min(head.first_expiry_ms, expiry_ms);
    return true;
  });
  return head;
}

RdbEncoding hash_rdb_encoding(KeySpace& space, const KeyRef& key) {
  const bool expiring = hash_head_of(HashRef(space, key)).first_expiry_ms != UINT64_MAX;
  return expiring ? RdbEncoding::hash_expiring : RdbEncoding::hash;
}

RdbEncoding hash_rdb_encoding_of_pieces(KeySpace& space, const KeyRef& key) {
  const bool expiring = space.elements(key).next_expiry_ms() != UINT64_MAX;
  return expiring ? RdbEncoding::hash_expiring : RdbEncoding::hash;
}

void write_hash_value(RdbOutput& output, KeySpace& space, const KeyRef& key, RdbEncoding encoding) {
  const HashRef hash(space, key);
  const bool expiring = encoding == RdbEncoding::hash_expiring;
  const HashHead head = hash_head_of(hash);
  if (expiring) output.fixed64(head.first_expiry_ms);
  output.length(head.fields);
  hash.visit([&](std::string_view field, std::string_view value, uint64_t expiry_ms) {
    if (expiring) output.length(expiry_ms == 0 ? 0 : expiry_ms - head.first_expiry_ms + 1);
    output.text(field);
    output.text(value);
    if (encoding == RdbEncoding::hash_expiring_valkey) output.valkey_expiry(expiry_ms);
    return true;
  });
}

uint64_t write_hash_piece(RdbOutput& output, std::span<const DumpedElement> fields,
                          RdbEncoding encoding) {
  for (const DumpedElement& field : fields) {
    if (encoding == RdbEncoding::hash_expiring) output.length(field.expiry_ms);
    output.text(field.name);
    output.text(field.value);
    if (encoding == RdbEncoding::hash_expiring_valkey) output.valkey_expiry(field.expiry_ms);
  }
  return fields.size();
}

// Adds the value that it visits to a key.
class HashFiller final : public RdbVisitor {
 public:
  HashFiller(KeySpace& space, const KeyRef& key) : hash_(space, key), space_(space) {}
  void field(std::string_view name, std::string_view value, uint64_t expiry_ms) override {
    const bool expired = expiry_ms != 0 && expiry_ms <= space_.due_ms();
    if (!expired) hash_.set(name, value, expiry_ms);
  }

 private:
  HashRef hash_;
  const KeySpace& space_;
};

}  // namespace

constinit const RdbOps kHashRdb{
    .value_type = ValueType::hash,
    .unique_elements = false,
    .module_refusal = refuse_module_value,
    .encoding = hash_rdb_encoding,
    .encoding_of_pieces = hash_rdb_encoding_of_pieces,
    .rdb9_encoding = RdbEncoding::hash,
    .write = write_hash_value,
    .write_piece = write_hash_piece,
    .write_tail = write_no_tail,
    .read = read_with<HashFiller>,
};

}  // namespace quorate::redis
