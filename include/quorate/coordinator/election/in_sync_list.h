// InSyncList says whose acknowledgements this shard counts, like Kafka's list of in-sync replicas
// (docs/internals/consensus.md, "Rollbacks"). Every member is on the list unless it has died. The
// shard's votes name the others, so that an election need not wait for them.
//
// Invariant: if the journal has the record that takes a member off the list, it has every turn that
// this member has acknowledged. Thread: the shard's.
#pragma once

#include <map>

#include "quorate/coordinator/locks/shard_coordinator.h"
#include "quorate/object/dot.h"

namespace quorate::coordinator {

class InSyncList {
 public:
  // REQUIRES: the coordinator outlives it.
  explicit InSyncList(ShardCoordinator& coordinator) : coordinator_(coordinator) {}

  void remove(const object::NodeId& member);
  // Whether the member's acknowledgement counts. If not, the member is put back on the list, and a
  // later one counts once that is synced.
  bool admit(const object::NodeId& member);

 private:
  ShardCoordinator& coordinator_;
  std::map<object::NodeId, unsigned> syncing_;  // the syncs that each member waits for
};

}  // namespace quorate::coordinator
