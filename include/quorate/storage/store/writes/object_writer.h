// ObjectWriter makes the local changes that need the general CRDT form of a key (object.h): those
// of values with siblings, of counters with several actors, and of replicated collections as a
// whole. It is the slow path behind the writes of ShardStore.
//
// Each change builds a delta, journals the resulting state and publishes the delta on the change
// feed. REQUIRES: the preconditions of ShardStore::put(). The store owns it. Thread: the shard's.
#pragma once

#include <cstdint>
#include <expected>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/object/change.h"
#include "quorate/object/counter.h"
#include "quorate/storage/store/store_core.h"

namespace quorate::storage {

class ShardStore;

class ObjectWriter {
 public:
  explicit ObjectWriter(ShardStore& store);

  // These are like ShardStore::put() and remove(), but supersede only the versions whose dots
  // `seen` covers. The others stay as siblings, even on a lone node. remove_seen() changes nothing
  // if `seen` covers no version. They return the key's entry, or null if none is left.
  Entry* put_beside(const object::Key& key, Entry* before, const NewValue& value,
                    const object::CausalContext& seen);
  Entry* remove_seen(const object::Key& key, Entry* before, const object::CausalContext& seen);
  // Adds a sibling to an element. REQUIRES: the element exists.
  Entry* add_sibling(const object::Key& key, Entry* before, std::string_view id,
                     std::string_view payload);

  // Changes the expiry of an element, or with a payload its value, by an amendment
  // (object/version.h). REQUIRES: the element exists, and the store is replicated.
  Entry* amend(const object::Key& key, Entry* before, std::string_view id,
               std::optional<std::string_view> payload, uint64_t expiry_ms);

  // ---- for ShardStore. REQUIRES: the target exists.
  // Supersedes all versions of the target by `value`, which may be kNoValue.
  Entry* write(WriteTarget& at, const NewValue& value);
  // If the write may conflict, it is dated just after the value, so that a concurrent SET wins.
  Entry* set_expiry(WriteTarget& at, uint64_t expiry_ms, object::MayConflict may_conflict);
  std::expected<int64_t, object::CounterError> increment(WriteTarget& at, int64_t amount,
                                                         object::MayConflict may_conflict);
  // This also accepts a target that does not exist.
  bool increment_to(WriteTarget& at, const object::Decimal& sum);

 private:
  template <class MakeDelta>
  Entry* change_object(WriteTarget& at, MakeDelta&& make_delta);
  Entry* commit_delta(WriteTarget& at, const object::Object& object, const object::Delta& delta,
                      object::Hlc hlc);
  Entry* replace_collection(WriteTarget& at, const NewValue& value);

  ShardStore& store_;
  StoreCore& core_;
  std::string change_payload_;           // scratch
  std::vector<object::Dot> superseded_;  // scratch
};

}  // namespace quorate::storage
