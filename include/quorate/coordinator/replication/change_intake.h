// ChangeIntake applies batches of changes from other nodes to this shard.
//
// Changes commute, so one that has to wait does not delay the rest of its batch. A change waits
// - until its key is loaded into memory and is not locked;
// - if it is a flush that spares some local keys, until all keys of its slot and database are
//   loaded. Such flushes run one at a time, so that they pin at most one slot in memory.
//
// Two kinds of batch are applied in order. The changes from another region keep their order within
// each slot, because clients see them at once (keep_slot_order). A leader's turns (Raft's log
// entries) keep their order across all slots, and each is applied atomically (apply_whole).
//
// Thread: the shard's.
#pragma once

#include <deque>
#include <functional>
#include <memory>
#include <string_view>

#include "quorate/coordinator/replication/replicator.h"

namespace quorate::coordinator {

class ChangeChunk;
class SlotQueues;

class ChangeIntake {
 public:
  using Applied = repair::ReplicaAccess::Applied;
  using Done = std::move_only_function<void(Applied)>;
  using OnApplied = std::function<void(const object::Change&, uint64_t key_hash,
                                       const ChangeSender& from, bool is_new)>;

  // `on_applied` is called for every applied change, even one that the store had already. REQUIRES:
  // the first two arguments outlive it.
  ChangeIntake(ShardScheduler& scheduler, ActorDirectory& directory, OnApplied on_applied);
  ~ChangeIntake();

  // From now on, all changes that a batch has for one slot are applied together, after those of
  // earlier batches. Only a flush that has to load keys may be overtaken.
  void keep_slot_order();
  // `admit` is called just before each change. If it returns false, the change is left out and the
  // batch ends with Applied::later.
  using Admit = std::function<bool(const object::Change&, uint64_t key_hash, const ChangeSender&)>;
  void set_admit(Admit admit) { admit_ = std::move(admit); }

  // Applies the batch, and calls `done` when the journal has all of it, or when it has failed.
  void apply_batch(const ChangeSender& from, std::string_view batch, Done done);
  // Like apply_batch(), but applies all changes atomically, after those of earlier apply_whole()
  // calls. `accept` runs first; if it returns false, nothing is applied and `done` is not called.
  // `finish` runs just after the changes, in the same journal batch. If a change of a TTL omits a
  // value that this replica lacks, nothing is applied and the result is Applied::later.
  using Accept = std::move_only_function<bool()>;
  using Finish = std::move_only_function<runtime::Status()>;
  void apply_whole(const ChangeSender& from, std::string_view batch, Accept accept, Done done,
                   Finish finish = nullptr);

 private:
  class Batch;
  struct Flush;

  storage::ShardStore& store() { return scheduler_.store(); }
  runtime::Status apply(const ChangeSender& from, const object::Change& change, uint64_t hash,
                        bool all_loaded = false);
  void advance_whole_batches();
  void queue_flush(Flush flush);
  void next_flush();
  void load_for_flush(uint64_t from);
  void flush_loaded(const runtime::Status& status);

  ShardScheduler& scheduler_;
  ActorDirectory& directory_;
  const OnApplied on_applied_;
  Admit admit_;
  std::unique_ptr<SlotQueues> slot_queues_;     // null unless the order within slots is kept
  const std::unique_ptr<ChangeChunk> chunk_;    // scratch space for the batch that is being decoded
  std::deque<std::unique_ptr<Flush>> flushes_;  // The first is running.
  std::deque<std::shared_ptr<Batch>> whole_batches_;  // those that are not applied yet, in order
  bool advancing_ = false;                            // advance_whole_batches() is on the stack
};

}  // namespace quorate::coordinator
