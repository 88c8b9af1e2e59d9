// PreparedChanges holds the changes that a distributed transaction has made on this shard in the
// prepare phase of two-phase commit. No other client sees them before the transaction commits
// (docs/internals/distributed-transactions.md, "Two-phase commit").
//
//   begin()   makes the keys appear as the transaction has left them
//   …         the transaction's commands run
//   end()     restores the keys that all other clients see
//
// A script repeats this sequence, a *step*, for each time slice and each call to another node. To
// keep begin() cheap, the entry that one step has built for a key is kept for the next. For a
// collection that was changed in place, the next step replays the changes instead, until all that
// replaying has cost more than a copy.
//
// A key that gets a large value in pieces is *spilled*. Its further changes are not recorded,
// because the transaction commits its final entry instead (dispatch/transactions/value_spill.h).
//
// Thread: the shard's. begin() and end() must be called in the same turn.
#pragma once

#include <algorithm>
#include <boost/container/small_vector.hpp>
#include <boost/unordered/unordered_flat_map.hpp>
#include <cstdint>
#include <deque>
#include <functional>
#include <span>
#include <string>
#include <vector>

#include "quorate/object/change.h"
#include "quorate/object/codec.h"
#include "quorate/object/wire.h"
#include "quorate/storage/store/shard_store.h"
#include "quorate/storage/store/writes/preparer.h"

namespace quorate::coordinator {

// The changes of one slot, encoded as a batch (object/change.h). Slots are kept apart because each
// may move to another leader.
//
//   changes = slots varint, (slot varint, batch sized) …
struct SlotChanges {
  uint16_t slot = 0;
  std::string batch;

  void fields(this auto& self, auto& io) { io(wire::slot(self.slot), self.batch); }
};

class PreparedChanges final : private storage::PrepareObserver {
 public:
  PreparedChanges(storage::ShardStore& store, const object::ActorTable& actors)
      : store_(store), actors_(actors) {}

  // Makes the keys appear with the transaction's uncommitted changes, until end(). REQUIRES: the
  // transaction holds the locks for the keys that it uses.
  void begin() {
    ++steps_;
    store_.preparer().begin(*this);
  }
  void end();
  // Calls begin(), `command` and end(). The command must only add a piece of a large value to the
  // key. Returns whether the key is now *spilled*: so large that its changes are not recorded.
  bool prepare_piece(const object::Key& key, const std::function<void()>& command);
  // Whether prepare_piece() has returned true for the key, and further pieces of its value can be
  // added without the earlier ones.
  bool is_divisible(const object::Key& key) const;
  // Frees the pieces of a large value that prepare_piece() has added to the key so far.
  void empty_spilled(const object::Key& key);

  // Prepares a FLUSHDB: drops the changes in the database, and hides its keys from the transaction.
  void flush(uint16_t db);
  bool has_flushed() const { return !flushed_.empty(); }
  bool has_flushed(uint16_t db) const { return std::ranges::contains(flushed_, db); }
  // Inserts the prepared flushes before all other changes: one for each of `slots` and each flushed
  // database that has keys in that slot. Each flush removes the keys that are there now. REQUIRES:
  // each slot is given only once.
  void add_flushes(std::span<const uint16_t> slots);

  bool empty() const { return changes_.empty() && flushed_.empty(); }
  // Returns the changes that were made since the last call.
  std::vector<SlotChanges> take_new();
  // Like take_new(), but returns only the slots, with empty batches.
  std::vector<SlotChanges> take_new_slots();
  const std::deque<object::OwnedChange>& all() const { return changes_; }
  // Returns all changes of the slots for which `is_selected` is true, in the order of the slots.
  std::vector<SlotChanges> encoded(const std::function<bool(uint16_t slot)>& is_selected) const;
  // Discards the changes, once they have been applied.
  void clear();
  // The total work of restoring keys after begin(): changes replayed, elements copied, and runs of
  // dots added to slot clocks.
  uint64_t resume_work() const { return resume_work_; }

 private:
  struct KeyState {
    boost::container::small_vector<size_t, 1>
        changes;           // The indexes of the changes that must be replayed on top of `kept`.
    uint64_t step = 0;     // The last begin() after which the key was used.
    uint64_t applied = 0;  // The changes that were replayed in all steps.
    storage::OwnedEntry kept = nullptr;
    size_t bytes = 0;  // of its recorded changes
    bool is_spilled = false;
  };
  // The dots (IDs of changes) of the entries in KeyState::kept. They are stored per slot, where
  // they form long runs. A single key's dots would have a gap wherever another key was changed.
  struct SlotState {
    object::CausalContext dots;
    uint64_t step = 0;  // The last begin() after which the slot's version vector got `dots`.
  };

  // Sorts these indexes of changes by slot, and calls visit(slot, its indexes in ascending order).
  template <class Visit>
  void for_each_slot(std::vector<size_t>& indexes, const Visit& visit) const;
  void add_self_contained(const object::Change& change, object::ChangeWriter& writer) const;
  std::vector<SlotChanges> encode(std::vector<size_t> indexes) const;
  uint64_t id_of(const object::Change& change) const;
  void lend_kept(const object::Key& key, storage::OwnedEntry entry);
  void changed(const object::Change& change) override;
  void used(const object::Key& key) override;
  void rolled_back(const object::Key& key, storage::OwnedEntry entry) override;

  storage::ShardStore& store_;
  const object::ActorTable& actors_;
  std::deque<object::OwnedChange> changes_;
  boost::unordered_flat_map<uint64_t, KeyState> keys_;  // by their hash and database
  boost::unordered_flat_map<uint16_t, SlotState> slots_;
  std::vector<size_t> newly_kept_;  // Indexes of changes; used only during end().
  std::vector<uint16_t> flushed_;
  std::vector<uint16_t> spilled_slots_;  // slots with unrecorded changes of large values
  uint64_t steps_ = 0, resume_work_ = 0;
  size_t taken_ = 0;  // How many of the changes take_new() has returned.
};

}  // namespace quorate::coordinator
