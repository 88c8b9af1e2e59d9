// MemberSteps has every shard of every member take one step of a change of the colocation rules.
//
// Thread: the shard's.
#pragma once

#include <cstdint>

#include "quorate/dispatch/colocation/rule_changes.h"

namespace quorate::redis {

enum class MemberStep : uint8_t {
  learn,  // The member stores the state. It does so before every other step, too.
  drain,  // Its clients' requests for the moving keys end, and further ones wait.
  seal,   // It refuses requests for the old slots, and its last changes of them reach the replicas.
  sync,   // Its journals reach the disk.
};

class MemberSteps {
 public:
  MemberSteps(ShardEngine& engine, RuleChanges::Drain drain)
      : engine_(engine), drain_(std::move(drain)) {}

  void serve(cluster::PeerCalls& calls);
  // Returns whether all members have confirmed the step. For a sync, it is enough that all
  // responding ones have, or a majority of every key's replicas. REQUIRES: the state is committed.
  runtime::Async<bool> take_everywhere(MemberStep step, cluster::Colocation state);

 private:
  runtime::Async<bool> take_on_node(MemberStep step, cluster::Colocation state);
  runtime::Async<bool> take_on_shard(MemberStep step, uint64_t version);
  runtime::Async<bool> seal();
  bool has_settled_old_slots(std::optional<uint64_t>& last_turn) const;

  ShardEngine& engine_;
  const RuleChanges::Drain drain_;
};

}  // namespace quorate::redis
