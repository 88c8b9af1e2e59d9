// ChangeApplier applies the prepared changes of a distributed transaction on this shard. They were
// prepared here, or on the node that led their keys at the time. All are applied in one turn (pass
// of the event loop), whose changes a replica receives all or not at all.
//
// Call decode(), and then commit() once the keys() may be changed. Thread: the shard's.
#pragma once

#include <deque>
#include <functional>
#include <span>
#include <vector>

#include "quorate/coordinator/replication/replicator.h"
#include "quorate/dispatch/transactions/commit_plan.h"
#include "quorate/object/change.h"
#include "quorate/object/key.h"
#include "quorate/runtime/async.h"
#include "quorate/runtime/error.h"

namespace quorate::redis {

class DispatchEnv;
using Treatment = coordinator::Replicator::Treatment;

// Applies and replicates the changes of the selected slots, and notifies blocked and tracking
// clients. `origin` is Request::origin. REQUIRES: the keys are in memory, and no other command uses
// them in this pass of the event loop.
runtime::Status commit_changes(DispatchEnv& env, const std::deque<object::OwnedChange>& changes,
                               uint64_t origin, Treatment treatment,
                               const std::function<bool(uint16_t slot)>& is_selected);

class ChangeApplier {
 public:
  ChangeApplier(DispatchEnv& env, TransactionChanges changes)
      : env_(env), slots_(std::move(changes)) {}

  // Decodes the changes. It first gets this shard's local id for each writer (node ID and epoch)
  // that their dots name.
  runtime::Async<runtime::Status> decode();
  // Loads a slot's keys from disk if the transaction flushes the slot but this replica has changes
  // that the flush has not seen. Those changes must survive the flush.
  runtime::Async<runtime::Status> load_flushed_keys();
  // The keys that are changed, without duplicates.
  std::span<const object::Key> keys() const { return keys_; }
  std::vector<uint16_t> slots() const;
  // Calls commit_changes() for all changes.
  runtime::Status commit(uint64_t origin, Treatment treatment);
  // Applies the changes of the keys for which `is_locked` returns true, to this shard only and
  // without replicating them. REQUIRES: those keys are in memory, and no other command uses them.
  void apply_as_replica(const std::function<bool(const object::Key&)>& is_locked);

 private:
  runtime::Status decode_batches(std::span<const object::ActorId> handles);

  DispatchEnv& env_;
  const TransactionChanges slots_;
  std::vector<size_t> actors_;  // for each actor of each batch, its index among the handles
  std::deque<object::OwnedChange> changes_;
  std::vector<object::Key> keys_;
};

}  // namespace quorate::redis
