// InSyncList is Kafka's list of in-sync replicas: the members whose acknowledgements this shard
// counts. A dead member is removed from it, so that an election after a power loss need not wait
// for that member (docs/internals/consensus.md, "Rollbacks").
//
// Invariant: a journal that has the removal of a member also has every turn (Raft's log entry) that
// the member acknowledged. Thread: the shard's.
#pragma once

#include <map>

#include "quorate/coordinator/locks/shard_scheduler.h"
#include "quorate/object/dot.h"

namespace quorate::coordinator {

class InSyncList {
 public:
  // REQUIRES: the argument outlives it.
  explicit InSyncList(ShardScheduler& scheduler) : scheduler_(scheduler) {}

  void remove(const object::NodeId& member);
  // Whether the member's acknowledgement counts. A removed member is put back on the list, and its
  // acknowledgements count again once that change of the list is on disk.
  bool admit(const object::NodeId& member);

 private:
  ShardScheduler& scheduler_;
  std::map<object::NodeId, unsigned> syncing_;  // the fsyncs that each member waits for
};

}  // namespace quorate::coordinator
