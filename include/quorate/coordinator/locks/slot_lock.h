// SlotLock locks the slots of a transaction's keys exclusively, on all shards of the process. For a
// transaction whose keys are not known in advance, it locks all slots.
//
// take() visits the shards of the keys in order. On each it locks the slots and loads the cold
// keys. The transaction then runs through work_on(), and end() releases all locks, so no client
// sees it half done. On a lone node the transaction has an id, which marks its changes in the
// journals, so that a crash or a power cut leaves either all of them or none
// (ChangeLog::begin_part, JournalDependencies).
//
// Thread: that of the origin shard, which created the lock, except for work_on(). During a visit,
// only the visited shard touches the object.
#pragma once

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <span>
#include <vector>

#include "quorate/coordinator/locks/shard_scheduler.h"
#include "quorate/object/key.h"
#include "quorate/runtime/error.h"

namespace quorate::coordinator {

class SlotLock : public std::enable_shared_from_this<SlotLock> {
 public:
  using Taken =
      std::move_only_function<void(const runtime::Status&, const std::shared_ptr<SlotLock>&)>;

  // Prepares a lock on the slots of `keys`; take() acquires it. If `is_atomic` is false, a crash
  // may keep only some of the changes, and checkpoints do not wait for the lock. REQUIRES: the
  // names that `keys` point to stay valid until all slots are locked.
  SlotLock(ShardScheduler& origin, std::span<const object::Key> keys,
           SlotLockTable::Stay stay = SlotLockTable::Stay::brief, bool is_atomic = true);
  // Prepares a lock on all slots, for which take() loads no keys.
  explicit SlotLock(ShardScheduler& origin);

  // Calls `taken` on the origin shard once all slots are locked, possibly at once. The lock keeps
  // itself alive until then, so `taken` need not own it. An error means that a key could not be
  // loaded or, with EROFS if `writes` is set, that a shard refuses writes. The caller must then
  // call end() without changing anything.
  // `bytes` is an estimate of what the writes add to the journals.
  void take(bool writes, Taken taken, size_t bytes = 0);
  bool is_waiting() const { return taken_ != nullptr; }
  bool is_for_writes() const { return writes_; }
  // Calls `work`, which may change locked keys. REQUIRES: called on the thread of `shard`.
  template <class Work>
  void work_on(ShardScheduler& shard, Work&& work) {
    const auto visit = std::ranges::find(visits_, &shard, &Visit::shard);
    if (all_slots_ || transaction_id_ == 0 || visit == visits_.end()) return work();
    shard.store().log().begin_part(transaction_id_);
    work();
    visit->changed = shard.store().log().end_part() || visit->changed;
  }
  // Adds the origin shard's changes since `mark` (ChangeLog::mark()) to the transaction. REQUIRES:
  // all slots are locked, and the mark was taken in this pass of the event loop.
  void adopt_changes_since(uint64_t mark);
  // Narrows the lock from the slots to the keys, for a transaction that takes long.
  void keep_keys();
  // Releases all locks, and returns whether the transaction changed anything. If it did, its reply
  // must wait for the next journal write. A lock on all slots does not track changes, so its caller
  // reports them in `changed`. REQUIRES: all work has ended, and replies may show its changes.
  bool end(bool changed = false);

 private:
  // The part of the lock that is on one shard.
  struct Visit {
    ShardScheduler* shard = nullptr;
    std::vector<object::Key> keys;
    std::vector<uint16_t> slots;  // ascending, without duplicates
    size_t acquired = 0, loading = 0;
    runtime::Status status;
    bool changed = false;
    SlotLockTable::KeyIds kept;  // after keep_keys(), these are locked instead of the slots
  };

  // Locks the slots on the next shard. It runs on the thread of `from`.
  void visit_next(ShardScheduler& from);
  void arrive(Visit& visit);
  void acquire_next(Visit& visit);
  void load_all(Visit& visit);
  void release_elsewhere(bool changed);
  void release(Visit& visit, bool changed);
  void mark_done(ShardScheduler& shard);

  ShardScheduler& origin_;
  const SlotLockTable::Stay stay_ = SlotLockTable::Stay::brief;
  const bool is_atomic_ = true;
  // The ID by which recovery undoes the transaction if a crash interrupts it. It is 0 if the
  // transaction is not atomic or must not be undone, as in a cluster.
  const uint64_t transaction_id_ =
      is_atomic_ && origin_.may_undo_transactions() ? origin_.next_transaction_id() : 0;
  bool all_slots_ = false;  // all slots are locked
  bool writes_ = false;
  size_t written_bytes_ = 0;
  Taken taken_;
  std::vector<Visit> visits_;
  size_t next_ = 0;
  // The number of visited shards that have yet to fsync the end of the transaction.
  std::shared_ptr<std::atomic<size_t>> unsynced_;
};

}  // namespace quorate::coordinator
