// RuleChanges takes a change of the colocation rules through its stages
// (docs/internals/colocation.md, "Changing the rules").
//
// The shard that begins a change blocks the affected keys on all members (the stage `closed`), and
// then commits the stage `moving`. The change survives the failure of that shard's node: any node
// cancels a change that stays closed, and the leader of slot 0 completes one that is moving.
// Thread: the shard's.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>

#include "quorate/engine/dispatch_env.h"
#include "quorate/engine/sharded.h"

namespace quorate::redis {

class KeyMover;
class MemberSteps;

class RuleChanges {
 public:
  // Computes the new rules from the present ones. An error is the text after "ERR ".
  using Edit =
      std::function<runtime::Result<cluster::ColocationRules>(const cluster::ColocationRules&)>;
  // Blocks new requests for the affected keys, and returns whether those in flight ended in time.
  using Drain = std::function<runtime::Async<bool>()>;

  RuleChanges(DispatchEnv& env, KeyMover& key_mover, Sharded<RuleChanges> all, Drain drain);
  ~RuleChanges();
  RuleChanges(const RuleChanges&) = delete;
  RuleChanges& operator=(const RuleChanges&) = delete;

  // REQUIRES: `calls` outlives this object.
  void serve(cluster::PeerCalls& calls);
  // Continues an unfinished change. Call it for each view, and once a second.
  void check();

  // Fails if the rules cannot change now. Its errors, and those of change(), are the reply's text.
  runtime::Status may_begin() const;
  // Changes the rules, and ends when all keys have moved.
  runtime::Async<runtime::Status> change(Edit edit);
  // Waits until the responding members have their journals on disk. Returns false after a timeout.
  runtime::Async<bool> sync_members();
  MemberSteps& steps() { return *steps_; }

 private:
  using Decision = runtime::Result<cluster::Colocation>;

  runtime::Async<Decision> begin(cluster::ColocationRules next);
  runtime::Async<Decision> decide(cluster::Colocation from, cluster::Colocation to);
  runtime::Async<Decision> decide_and_publish(cluster::Colocation from, cluster::Colocation to);
  runtime::Async<bool> await_later_than(uint64_t version, uint64_t timeout_us);
  bool has_work() const;
  runtime::Async<void> finish_change();

  DispatchEnv& env_;
  KeyMover& key_mover_;
  const std::unique_ptr<MemberSteps> steps_;
  bool is_finishing_ = false;
};

}  // namespace quorate::redis
