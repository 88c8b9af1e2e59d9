// ExpiryCycle is the active expiry of a shard: it removes expired keys that no client accesses.
//
// Each slot and database has a lower bound on the expiry times of its keys, so a cycle walks only
// the slots that are due. It visits a bounded number of entries per turn, and continues in later
// turns as long as one in ten has expired. A slot may hold a whole database, so a walk may take
// many cycles. If cold keys of a slot may be due, its rows are scanned, one slot at a time. Thread:
// the shard's. See docs/internals/merging.md. Source: ten cycles a second as Redis's default hz.
#pragma once

#include <boost/unordered/unordered_flat_map.hpp>
#include <boost/unordered/unordered_flat_set.hpp>
#include <memory>
#include <utility>
#include <vector>

#include "quorate/runtime/join.h"
#include "quorate/storage/store/shard_store.h"

namespace quorate::storage {

class ExpiryCycle {
 public:
  explicit ExpiryCycle(ShardStore& store) : store_(store), core_(store.core()) {}
  void start();
  // Notes that a key with this expiry has left memory.
  void note_demoted(uint16_t slot, uint16_t db, uint64_t expiry_ms);

 private:
  using Place = std::pair<uint16_t, uint16_t>;  // slot and database

  void run();
  void walk_some();
  bool walk_database(size_t& budget);
  bool is_due(const Place& place) const;
  bool walk_slot(size_t& budget);
  void remove_due();
  void end_walk();
  void scan_next();
  void scan(RowKey from, uint64_t next_ms);
  void scanned(const Place& place, uint64_t next_ms);
  void remove_loaded(const object::Key& key, const runtime::Join<>& removals);

  ShardStore& store_;
  StoreCore& core_;
  std::unique_ptr<runtime::Timer> timer_;
  bool walking_ = false;         // whether the walk continues in a later turn
  size_t left_ = 0;              // the entries left to visit in this cycle
  unsigned databases_left_ = 0;  // the databases left to visit in this cycle

  RowKey at_;                      // where the walk is
  uint64_t next_ms_ = UINT64_MAX;  // the earliest expiry that the walk has met in the slot
  uint64_t volatile_keys_ = 0;     // the unexpired keys with an expiry that it has met
  bool at_once_ = true;            // false if keys may have changed during the walk
  std::vector<Entry*> due_, with_due_elements_;

  boost::unordered_flat_set<Place> to_scan_;
  // A lower bound on the expiry of cold keys. It is absent until the rows have been scanned.
  boost::unordered_flat_map<Place, uint64_t> cold_next_ms_;
  bool scanning_ = false;
  uint64_t scans_until_us_ = 0;
  uint64_t scan_ms_ = 0;  // the time spent reading the slot's rows
};

}  // namespace quorate::storage
