// TombstoneReaper is the garbage collection of tombstones in a store with replicas.
//
// A tombstone exists for the replicas that have not received the removal. Once all of them have,
// the slot clock alone shows that an absent key was removed. The tombstone is then erased at once
// if its key has no row. Otherwise it is marked dirty, and the next checkpoint erases both.
// The store owns it. Thread: the shard's.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "quorate/object/causal_context.h"
#include "quorate/storage/lmdb/row_store.h"
#include "quorate/storage/store/store_core.h"

namespace quorate::storage {

class ShardStore;

class TombstoneReaper {
 public:
  explicit TombstoneReaper(ShardStore& store);

  // Reaps the tombstones of the changes in `had_by_all`, a few thousand keys per turn. At the end,
  // `done` receives the number of these tombstones that still exist, or nothing if the walk was
  // interrupted. REQUIRES: every replica has those changes durably, and all that a replica changed
  // before it had them has arrived here.
  using Done = std::move_only_function<void(std::optional<size_t> kept)>;
  void reap(uint16_t slot, const object::CausalContext& had_by_all, Done done);
  // Whether a replica may still need the tombstone.
  bool keeps(uint16_t slot, const Entry& tombstone) const {
    return core_.keeps_tombstones() && must_stay(slot, tombstone.state());
  }
  // Forgets what is known about a slot that was dropped.
  void forget(uint16_t slot);

 private:
  struct Walk {
    RowKey at;
    size_t kept = 0;
    Done done;
  };

  size_t index_of(uint16_t slot) const { return slot / core_.shape().shards; }
  const object::CausalContext& known_in(uint16_t slot) const;
  bool all_had(uint16_t slot, object::Dot dot) const;
  bool must_stay(uint16_t slot, const EntryState& tombstone) const;
  void resume(Walk walk);
  void resume_later(Walk walk);
  void load(Walk walk);
  void release(Walk& walk, std::optional<uint64_t> end, size_t& budget);

  ShardStore& store_;
  StoreCore& core_;
  // The clocks by slot, or none before the first sweep. Encoded, they take a third of the memory.
  std::vector<std::string> had_by_all_;
  mutable object::CausalContext decoded_;
  mutable std::optional<uint16_t> decoded_slot_;
  std::vector<std::pair<uint64_t, Entry*>> without_row_;  // scratch
};

}  // namespace quorate::storage
