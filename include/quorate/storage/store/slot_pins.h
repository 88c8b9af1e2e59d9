// SlotPins records the slots whose keys must stay in memory, because a command or a transaction
// needs several of them at once. Keys of such a slot are not demoted, evicted, compressed or
// expired in the background. A single key can also be kept from being demoted.
//
// Pins are counted, so each call must be matched by one of its counterpart. Thread: the shard's.
#pragma once

#include <boost/unordered/unordered_flat_map.hpp>
#include <cstdint>
#include <functional>
#include <utility>

#include "quorate/runtime/loop.h"

namespace quorate::storage {

class SlotPins {
 public:
  // A checkpoint waits for a pinned slot, because it may have changes of an open transaction.
  void pin(uint16_t slot) { ++pinned_[slot]; }
  void unpin(uint16_t slot) {
    if (--pinned_[slot] == 0) pinned_.erase(slot);
  }
  bool is_pinned(uint16_t slot) const { return !pinned_.empty() && pinned_.contains(slot); }
  // These are for commands that have changed nothing yet. Checkpoints do not wait for them.
  void retain(uint16_t slot) { ++retained_[slot]; }
  void release(uint16_t slot) {
    if (--retained_[slot] == 0) retained_.erase(slot);
  }
  // Whether the slot is pinned or retained.
  bool in_use(uint16_t slot) const {
    return is_pinned(slot) || (!retained_.empty() && retained_.contains(slot));
  }
  bool any_in_use() const { return !pinned_.empty() || !retained_.empty(); }

  // These are for replicated changes that wait. A replica that lags has some in nearly every slot,
  // and could free no memory if they retained whole slots.
  void keep_resident(uint64_t key_hash) { ++resident_[key_hash]; }
  void allow_demotion(uint64_t key_hash) {
    if (--resident_[key_hash] == 0) resident_.erase(key_hash);
  }
  bool must_stay_resident(uint64_t key_hash) const {
    return !resident_.empty() && resident_.contains(key_hash);
  }

  // Transactions that pin a slot one after the other would starve a checkpoint. With this function
  // the checkpoint queues for the slot's lock; `task` must run while no transaction holds it.
  using RunLocked = std::function<void(uint16_t slot, runtime::Task task)>;
  void set_run_locked(RunLocked run) { run_locked_ = std::move(run); }
  const RunLocked& run_locked() const { return run_locked_; }  // may be null

 private:
  boost::unordered_flat_map<uint16_t, unsigned> pinned_, retained_;
  boost::unordered_flat_map<uint64_t, unsigned> resident_;
  RunLocked run_locked_;
};

}  // namespace quorate::storage
