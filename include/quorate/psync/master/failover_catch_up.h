// FailoverCatchUp completes this node's own copies after another member has failed, because the
// replication stream is produced from these copies.
//
// A write that the failed leader has committed may be on one other replica and not here. Quorum
// reads find it there, so anti-entropy would wait until that member returns. This class pulls the
// member's slots from their healthy replicas at once. Thread: the shard's.
#pragma once

#include <cstddef>
#include <memory>
#include <vector>

#include "quorate/cluster/node_id.h"

namespace quorate::redis {

class ShardEnv;

class FailoverCatchUp {
 public:
  explicit FailoverCatchUp(ShardEnv& env) : env_(env) { check_members(); }

  // Starts to pull if a member has failed since the last call.
  void check_members();
  bool is_running() const { return round_ != nullptr; }

 private:
  void start();

  ShardEnv& env_;
  std::vector<object::NodeId> failed_;
  std::shared_ptr<bool> round_;  // Callbacks hold a weak pointer to it.
};

}  // namespace quorate::redis
