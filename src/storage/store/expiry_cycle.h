// ExpiryCycle: removes keys whose time has come though nobody asks for them.
//
// Each (db, slot) carries a bound before which none of its keys expires, so a cycle only walks
// slots that are due: some entries per turn, and in later turns more of them as long as one in ten
// is due. A slot may hold a whole database, so a walk may take many cycles. Rows that are not in
// memory are read for their expiry when those of their slot may be due, one slot at a time. Thread:
// the shard's. See docs/internals/merging.md. Source: ten cycles a second as Redis's default hz.
#pragma once

#include <boost/unordered/unordered_flat_map.hpp>
#include <boost/unordered/unordered_flat_set.hpp>
#include <memory>
#include <utility>
#include <vector>

#include "quorate/storage/store/shard_store.h"

namespace quorate::storage {

class ExpiryCycle {
 public:
  explicit ExpiryCycle(ShardStore& store) : store_(store) {}
  void start();
  // A key that expires then is no longer in memory.
  void note_demoted(uint16_t slot, uint16_t db, uint64_t expiry_ms);

 private:
  using Place = std::pair<uint16_t, uint16_t>;  // slot and database

  void run();
  void look();
  bool walk_database(size_t& budget);
  bool is_due(const Place& place) const;
  bool walk_slot(size_t& budget);
  void remove_due();
  void end_walk();
  void scan_next();
  void scan(RowKey from, uint64_t next_ms);
  void scanned(const Place& place, uint64_t next_ms);
  // Of the rows of a slot, what was read at once.
  struct Stretch {
    RowKey from;           // the next one
    uint64_t next_ms = 0;  // of the rows so far that are not due
    bool last = false;
    size_t missing = 1;  // keys that are being loaded, and the one who reads
  };
  void remove_loaded(const object::Key& key, const std::shared_ptr<Stretch>& of);
  void one_removed(Stretch& of);

  ShardStore& store_;
  std::unique_ptr<runtime::Timer> timer_;
  bool looking_ = false;         // another turn goes on
  size_t left_ = 0;              // entries to be looked at in this cycle
  unsigned databases_left_ = 0;  // … and databases

  RowKey at_;                      // where the walk is
  uint64_t next_ms_ = UINT64_MAX;  // of the entries that it has met in the slot
  uint64_t volatile_keys_ = 0;     // of them
  bool at_once_ = true;            // else others may have come and gone meanwhile
  std::vector<Entry*> due_, with_due_elements_;

  boost::unordered_flat_set<Place> to_scan_;
  // Before which no key expires that is not in memory; absent: nobody has looked.
  boost::unordered_flat_map<Place, uint64_t> cold_next_ms_;
  bool scanning_ = false;
  uint64_t scans_until_us_ = 0;
  uint64_t scan_ms_ = 0;  // that reading the slot's rows has taken
};

}  // namespace quorate::storage
