// ChangeIntake: applies batches of other nodes' changes to this shard.
//
// A change whose key is not in memory waits until it is; a flush that does not cover all that is
// here waits until all keys of its (slot, db) are, which are loaded in portions, one flush after
// the other, so that at most one slot is held in memory for it. The rest of a batch does not wait:
// the order of changes does not matter. So does a change of a slot of which another node still
// holds a lease (coordinator_lease_holder.h). Thread: the shard's.
#pragma once

#include <deque>
#include <functional>
#include <memory>
#include <string_view>
#include <vector>

#include "quorate/coordinator/replication/replicator.h"

namespace quorate::coordinator {

class ChangeChunk;

class ChangeIntake {
 public:
  using Applied = repair::ReplicaAccess::Applied;
  using Done = std::move_only_function<void(Applied)>;
  using Heard = std::function<void(const object::Change&, uint64_t key_hash,
                                   const ChangeSender& from, bool is_new)>;

  // `heard` is told of every change that was applied, also those that changed nothing, and who sent
  // it. The parts outlive this; nobody may have given promises.
  ChangeIntake(ShardCoordinator& coordinator, ActorDirectory& directory, Promises* promises,
               Heard heard);
  ~ChangeIntake();

  // `done` is told when the journal has all of the batch.
  void take(const ChangeSender& from, std::string_view batch, Done done);
  // Goes on soon with what need not wait for a lease any more.
  void end_turn();

 private:
  class Batch;
  struct Flush;
  struct Waiting {
    ChangeSender from;
    std::shared_ptr<object::KeptChange> kept;
    runtime::Task go_on;
  };

  storage::ShardStore& store() { return coordinator_.store(); }
  runtime::Status apply(const ChangeSender& from, const object::Change& change, uint64_t hash,
                        bool all_loaded = false);
  bool must_wait(const object::Change& change, const ChangeSender& from) const {
    return promises_ != nullptr && promises_->must_wait(change, from);
  }
  bool waits(const Waiting& of) const;
  void go_on();
  void queue_flush(Flush flush);
  void next_flush();
  void load_for_flush(uint64_t from);
  void flush_loaded(const runtime::Status& status);

  ShardCoordinator& coordinator_;
  ActorDirectory& directory_;
  Promises* const promises_;
  const Heard heard_;
  const std::unique_ptr<ChangeChunk> chunk_;  // of the batch that is being read
  std::deque<std::unique_ptr<Flush>> flushes_;
  bool flushing_ = false;         // the first of them
  std::vector<Waiting> waiting_;  // for leases
};

}  // namespace quorate::coordinator
