// Trial: what an operation changes before it is decided whether it takes effect.
//
// Its commands run as all others do, but what they change leaves no record, and is taken back at
// the end of the trial, within the same turn. So nobody else ever finds it: no client, no replica,
// no checkpoint. An observer keeps the changes, for ShardStore::apply_prepared() to make them once
// it is decided. Their dots were issued and are nobody else's; no clock covers them until then.
//
// An entry that is replaced is kept as it is, and what the key has become goes to the observer at
// the end. Of a collection that is changed in place, the elements as they were are kept. Thread:
// the shard's.
#pragma once

#include <boost/unordered/unordered_flat_map.hpp>
#include <boost/unordered/unordered_flat_set.hpp>
#include <cstdint>
#include <string>
#include <vector>

#include "quorate/object/key.h"
#include "quorate/storage/store/slot_clocks.h"
#include "quorate/storage/value/entry.h"

namespace quorate::storage {

class ShardStore;
class PrepareObserver;

class PreparedTransaction {
 public:
  PreparedTransaction(ShardStore& store, PrepareObserver& observer)
      : store_(store), observer_(observer) {}

  // REQUIRES: called before the key is looked at, whenever it is.
  void use(const object::Key& key);
  // Each is called before or after the store has changed the key so. The key's entry is new.
  void note_new(const object::Key& key) { note_replaced(key, nullptr, false); }
  // It is no longer `before`.
  void note_replaced(const object::Key& key, OwnedEntry before, bool was_dirty);
  // That element of the entry's collection is about to change from `before`, null if it is new.
  void note_element(const object::Key& key, const Entry& entry, std::string_view id,
                    const EntryState* before);

  void take_back();

 private:
  struct Undo {
    std::string name;
    uint64_t hash = 0;
    uint16_t slot = 0, db = 0;
    OwnedEntry entry = nullptr;  // that was replaced
    bool was_dirty = false;
    bool of_element = false;
    std::string id, payload;
    EntryState state{Form::tombstone};  // of the element
    EntryState head{};                  // of the collection's entry
  };

  Undo& undo(const object::Key& key);
  void take_back(Undo& of);
  void take_back_element(const object::Key& key, const Undo& of);

  ShardStore& store_;
  PrepareObserver& observer_;
  boost::unordered_flat_map<uint16_t, SlotClocks::Mark> clocks_;  // of the slots that are used
  std::vector<Undo> undo_;
  // Keys whose entry was replaced, by hash and database. Their later changes need no undo record.
  boost::unordered_flat_set<uint64_t> replaced_;
};

}  // namespace quorate::storage
