// ShardScheduler schedules the commands of one shard, on a lone node as well as in a cluster. It
// delays a command until its keys are available, and its reply until its changes are durable.
//
// A command runs at once if its keys belong to this shard, are in memory and are not locked;
// ready() checks that. Any other command waits through when_ready() (one key of this shard) or a
// SlotLock (several keys on any shards), which load cold keys and wait for locks.
//
// A *turn* is one pass of the event loop. Replies to other shards go through after_turn(). It holds
// them until the journal has the turn's changes, as durably as appendfsync demands, and in a
// cluster until they have committed or timed out (replication/write_quorum_tracker.h). Thread: the
// shard's. See ARCHITECTURE.md.
#pragma once

#include <algorithm>
#include <array>
#include <deque>
#include <functional>
#include <list>
#include <span>
#include <utility>
#include <vector>

#include "quorate/coordinator/locks/replica_sets.h"
#include "quorate/coordinator/locks/slot_lock_table.h"
#include "quorate/coordinator/values/key_space.h"
#include "quorate/object/dot.h"
#include "quorate/object/key.h"
#include "quorate/runtime/disk_waits.h"
#include "quorate/runtime/error.h"
#include "quorate/runtime/loop.h"
#include "quorate/runtime/mutants.h"
#include "quorate/storage/store/shard_store.h"

namespace quorate::coordinator {

// WriteBarrier makes replies wait for replication in addition to the local journal.
class WriteBarrier {
 public:
  virtual ~WriteBarrier() = default;
  // Starts to replicate the changes just written to the journal, which now ends at `position`.
  virtual void end_turn(uint64_t position) = 0;
  // Returns the journal position from which changes still wait for their write quorum. Every change
  // before it has committed or timed out.
  virtual uint64_t pending_from() const = 0;
  // Like pending_from(), but only for the changes of one replica set.
  virtual uint64_t pending_in(ReplicaSets set) const = 0;
};

class ShardScheduler {
 public:
  using Run = std::move_only_function<void(runtime::Status)>;

  ShardScheduler(runtime::Loop& loop, storage::ShardStore& store, const object::ActorTable& actors);

  // Sets all shards of the process, in order and including this one. Call it before the first
  // command.
  void connect(std::vector<ShardScheduler*> shards) { shards_ = std::move(shards); }

  runtime::Loop& loop() { return loop_; }
  storage::ShardStore& store() { return store_; }
  KeySpace& keys() { return keys_; }
  SlotLockTable& lock_table() { return lock_table_; }
  const std::vector<ShardScheduler*>& shards() const { return shards_; }
  unsigned shard_of(uint16_t slot) const {
    return shards_.size() == 1 ? 0 : slot % static_cast<unsigned>(shards_.size());
  }

  // Whether crash recovery is allowed to undo an unfinished transaction. In a cluster it is not,
  // because other nodes have its changes already. Linked regions are no obstacle, because they get
  // the changes only when the transaction has ended.
  bool may_undo_transactions() const { return alone_ || !store_.replicated(); }
  void set_alone(bool alone) { alone_ = alone; }
  // Returns an id for a transaction that begins on this shard. It is unique within the process.
  uint64_t next_transaction_id() { return ++transactions_ * shards_.size() + store_.shape().shard; }

  // Whether a command on these keys can run here and now.
  bool ready(std::span<const object::Key> keys) const {
    if (lock_table_.idle() && store_.cold_rows() == 0 && shards_.size() == 1) [[likely]]
      return true;
    return ready_slowly(keys);
  }

  // Runs `run` once `key` is in memory and not locked, at once if that is the case now. Calls for
  // the same key run in order. An error means that the key could not be loaded. REQUIRES:
  // `key.name` stays valid until then.
  void when_ready(const object::Key& key, Run run);

  // Posts `task` to `receiver` once all of this shard's changes so far are journaled, and in a
  // cluster have committed or timed out, so that a reply may show them.
  void after_turn(runtime::Executor& receiver, runtime::Task task);
  // Like after_turn(), but runs `task` on this shard, and waits only for the write quorums of the
  // given sets of replicas. REQUIRES: `sets` != 0.
  void after_turn_in(ReplicaSets sets, runtime::Task task);
  // Calls `task` on this shard once the journal has everything that was changed so far, as durably
  // as appendfsync demands. It does not wait for other nodes.
  void after_journal(runtime::Task task);
  // Like after_journal(), but waits for an fsync whatever appendfsync says.
  void when_synced(runtime::Task task);
  // Makes replies wait for replication too. REQUIRES: the barrier outlives this, or is reset first.
  void set_barrier(WriteBarrier* barrier) { barrier_ = barrier; }
  // Ends a pass of the event loop: writes its changes to the journal, starts to replicate them, and
  // runs the tasks that need not wait any longer.
  runtime::Status end_turn();
  // The journal position up to which replies may show changes. A reply about a change that has
  // timed out must be replaced by an error (WriteQuorumTracker::timed_out).
  uint64_t releasable_position() const {
    if (barrier_ == nullptr || runtime::mutant(runtime::Mutant::reply_before_quorum)) [[likely]]
      return journaled();
    return std::min(journaled(), barrier_->pending_from());
  }
  void set_syncs_always(bool on) { syncs_always_ = on; }
  bool syncs_always() const { return syncs_always_; }
  // Runs the tasks that need not wait any longer. Call it when the journal's synced position or the
  // barrier's pending_from() has advanced.
  void release_waiters();
  // Whether the journal has all changes so far, as durably as appendfsync demands.
  bool is_journaled() const { return journaled() >= store_.journal().end_position(); }
  // Whether an fsync has failed under appendfsync always. Memory then has changes that no reply may
  // show.
  bool has_unsyncable_changes() const {
    return syncs_always_ && store_.journal().has_failed_sync();
  }
  runtime::DiskWaits& disk_waits() { return disk_waits_; }

 private:
  bool ready_slowly(std::span<const object::Key> keys) const;
  void admitted(const object::Key& key, Run run);
  void note_awaited_sync();
  uint64_t journaled() const {
    if (runtime::mutant(runtime::Mutant::reply_before_journal)) return UINT64_MAX;
    return syncs_always_ ? store_.journal().synced_position() : store_.journal().written_position();
  }

  struct DeferredReply {
    uint64_t position = 0;
    runtime::Executor* receiver = nullptr;
    runtime::Task task;
  };

  // A task of after_turn_in(). It waits in the queue of one of its replica sets at a time,
  // beginning with the lowest bit.
  struct SetWaiter {
    uint64_t position = 0;
    ReplicaSets sets = 0;
    runtime::Task task;
  };
  void queue(SetWaiter waiter);
  void release_set_waiters(unsigned bit);

  runtime::Loop& loop_;
  storage::ShardStore& store_;
  KeySpace keys_;
  SlotLockTable lock_table_;
  std::vector<ShardScheduler*> shards_;
  std::deque<DeferredReply> deferred_replies_;
  std::array<std::list<SetWaiter>, kReplicaSetBits> set_waiters_;
  ReplicaSets awaited_sets_ = 0;  // the replica sets whose queues are not empty
  using Waiters = std::deque<std::pair<uint64_t, runtime::Task>>;  // ordered by journal position
  void release(Waiters& waiters, uint64_t position);
  Waiters journal_waiters_, sync_waiters_;
  WriteBarrier* barrier_ = nullptr;
  bool syncs_always_ = false;
  bool alone_ = false;
  uint64_t transactions_ = 0, turns_ = 0;
  runtime::DiskWaits disk_waits_;
};

}  // namespace quorate::coordinator
