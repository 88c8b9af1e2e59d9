// The observers of the changes that a shard makes, and of those that an operation tries. Thread:
// the shard's.
#pragma once

#include <functional>
#include <string_view>

#include "quorate/object/change.h"
#include "quorate/object/key.h"
#include "quorate/storage/value/entry.h"
#include "quorate/storage/value/entry_codec.h"

namespace quorate::storage {

// Hears of every change made here, expiry, eviction and flush included, not of those applied.
class ChangeObserver {
 public:
  virtual ~ChangeObserver() = default;
  // After the change took its dot and its journal record, before the turn ends. What `change` views
  // is valid during the call. Must not call the store.
  virtual void changed(const object::Change& change) = 0;
};

// What hears of the changes that are tried, and knows those that were tried before.
class PrepareObserver : public ChangeObserver {
 public:
  // The key is about to be used. May apply() changes of it, or lend() it.
  virtual void used(const object::Key& key) = 0;
  // What was lent, as the trial has left it.
  virtual void given_back(const object::Key& key, OwnedEntry entry) = 0;
};

// Hears of what may interfere with a transfer from another replica. Must not change the store.
class MergeListener {
 public:
  virtual ~MergeListener() = default;
  // Before ShardStore::apply() takes a change.
  virtual void will_apply(const object::Change& change) = 0;
  // Before all elements of a key are dropped at once, also those that its clock does not cover. A
  // key without a name stands for all of its slot and database.
  virtual void will_drop(const object::Key& /*key*/) {}
};

// Hears of every change that comes to be here, wherever it was made. Without an element it is of
// the whole key; a key without a name stands for all of its slot, and of one database unless it is
// RecordType::dropped. May look at the store, which is as before the change.
using HearWrite = std::function<void(RecordType, const object::Key&, std::string_view element)>;

}  // namespace quorate::storage
