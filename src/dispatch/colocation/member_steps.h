// MemberSteps runs one step of a change of the colocation rules on every shard of every member.
// Thread: the shard's.
#pragma once

#include <cstdint>

#include "quorate/dispatch/colocation/rule_changes.h"
#include "quorate/engine/dispatch_env.h"
#include "quorate/engine/sharded.h"

namespace quorate::redis {

enum class MemberStep : uint8_t {
  learn,  // The member stores the state of the change. Every other step begins with this.
  drain,  // It finishes its clients' requests for the affected keys, and holds back new ones.
  seal,   // It refuses requests for the old slots, and waits until their changes are replicated.
  sync,   // It syncs its journals to disk.
};

class MemberSteps {
 public:
  MemberSteps(DispatchEnv& env, Sharded<RuleChanges> all, RuleChanges::Drain drain)
      : env_(env), all_(all), drain_(std::move(drain)) {}

  void serve(cluster::PeerCalls& calls);
  // Runs the step on all members, and returns whether all have confirmed it. For MemberStep::sync
  // it is enough that all responding members have, or a majority of every key's replicas. REQUIRES:
  // the state is committed.
  runtime::Async<bool> take_everywhere(MemberStep step, cluster::Colocation state);

 private:
  runtime::Async<bool> take_on_node(MemberStep step, cluster::Colocation state);
  runtime::Async<bool> take_on_shard(MemberStep step, uint64_t version);
  runtime::Async<bool> seal();
  bool has_settled_old_slots(std::optional<uint64_t>& last_turn) const;

  DispatchEnv& env_;
  const Sharded<RuleChanges> all_;
  const RuleChanges::Drain drain_;
};

}  // namespace quorate::redis
