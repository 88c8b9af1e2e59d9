// SlotLock: the slots of an operation's keys, on all shards of the process, held for it alone; or
// all slots there are, for one whose keys are not known beforehand.
//
// take() visits the shards of the keys in order. On each it acquires the gates of the slots and
// loads what is cold. When all are held, the operation works on them, through work_on(), and then
// ends, which releases them all. So no client sees it half done. On a lone node it has a number:
// the journals say which changes are its, so that a crash leaves all of them or none
// (ShardStore::begin_part).
//
// Thread: the home shard's, but for work_on(). While a visit is under way its shard alone touches
// it.
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <memory>
#include <span>
#include <vector>

#include "quorate/coordinator/locks/shard_coordinator.h"
#include "quorate/object/key.h"
#include "quorate/runtime/error.h"

namespace quorate::coordinator {

class SlotLock : public std::enable_shared_from_this<SlotLock> {
 public:
  using Taken =
      std::move_only_function<void(const runtime::Status&, const std::shared_ptr<SlotLock>&)>;

  // What `keys` view must stay until all slots are held.
  SlotLock(ShardCoordinator& home, std::span<const object::Key> keys,
           SlotLockTable::Stay stay = SlotLockTable::Stay::brief);
  // Of all slots. Loads nothing.
  explicit SlotLock(ShardCoordinator& home);

  // Calls `taken` with this once all slots are held, here, perhaps at once. Until then it owns
  // itself: what `taken` owns need not. An error says that a key could not be loaded or, EROFS for
  // an operation that writes, that a shard refuses writes: then release them all without a change.
  void take(bool writes, Taken taken);
  // Calls `work`, which may change keys that are held, on the thread of that shard.
  template <class Work>
  void work_on(ShardCoordinator& shard, Work&& work) {
    const auto visit = std::ranges::find(visits_, &shard, &Visit::shard);
    if (whole_ || number_ == 0 || visit == visits_.end()) return work();
    shard.store().begin_part(number_);
    work();
    visit->changed = shard.store().end_part() || visit->changed;
  }
  // The operation takes long: from now on others wait for its keys, no longer for their slots.
  void keep_keys();
  // Releases all slots. REQUIRES: all work has ended, and its changes may be answered for. Returns
  // whether the operation has changed something; then it may be answered for after this turn. One
  // that holds all slots is told by `changed`.
  bool end(bool changed = false);

 private:
  // What is held on one shard.
  struct Visit {
    ShardCoordinator* shard = nullptr;
    std::vector<object::Key> keys;
    std::vector<uint16_t> slots;  // ascending, each once
    size_t acquired = 0, loading = 0;
    runtime::Status status;
    bool changed = false;
    SlotLockTable::KeyIds kept;  // instead of the slots
  };

  void take_number();
  // On the thread of `from`.
  void visit_next(ShardCoordinator& from);
  void arrive(Visit& visit);
  void acquire_next(Visit& visit);
  void load_all(Visit& visit);
  void release(Visit& visit, bool changed);

  ShardCoordinator& home_;
  const SlotLockTable::Stay stay_ = SlotLockTable::Stay::brief;
  uint64_t number_ = 0;  // 0: other nodes have its changes, too
  bool whole_ = false;   // all slots
  bool writes_ = false;
  Taken taken_;
  std::vector<Visit> visits_;
  size_t next_ = 0;
};

}  // namespace quorate::coordinator
