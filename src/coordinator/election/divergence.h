// Divergence does the job of Raft's log truncation after a *rollback*, an election that undoes
// unsynced commits because a majority has lost power. It drops the slots in which this replica has
// undone changes, so that a later pull fetches them afresh (docs/internals/consensus.md,
// "Rollbacks"). Thread: the shard's.
#pragma once

#include <cstdint>

#include "quorate/runtime/async.h"

#include "coordinator/election/election_parts.h"
#include "coordinator/election/replica_recovery.h"

namespace quorate::coordinator {

class Divergence {
 public:
  // REQUIRES: both outlive it.
  Divergence(const ElectionParts& parts, ReplicaRecovery& recovery)
      : parts_(parts), recovery_(recovery) {}

  // Drops each of `slots` that is damaged, or that has a change which `source` lacks. Only slots
  // that may have changed after `end`, the last turn that the rollback kept, are compared. It also
  // erases the transaction records of all `slots`, which the new leader sends again. REQUIRES: the
  // source has every change that is kept, and a ReplicaRecovery::Transfer blocks all other changes.
  runtime::Async<runtime::Status> drop(object::SlotSet slots, object::NodeId source,
                                       storage::Position end);
  // The number of slots that were dropped since the process started.
  uint64_t dropped() const { return dropped_; }

 private:
  object::SlotSet suspects(const storage::Position& end) const;
  runtime::Async<runtime::Status> compare(object::NodeId source, std::vector<uint16_t> slots,
                                          object::SlotSet& diverged);

  const ElectionParts& parts_;
  ReplicaRecovery& recovery_;
  uint64_t dropped_ = 0;
};

}  // namespace quorate::coordinator
