// AutomaticRules adds the colocation rules (patterns that make keys share a slot) that no client
// has asked for: those of the directive `colocate`, once after each start, and those for job queues
// under `auto-colocate`. It also warns of multi-slot writes when the cluster gets more nodes than
// replicas. Thread: the shard's.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "quorate/engine/shard_env.h"

namespace quorate::redis {

class RuleChanges;
class SpanningWrites;

class AutomaticRules {
 public:
  AutomaticRules(ShardEnv& env, SpanningWrites& spanning_writes, RuleChanges& rule_changes)
      : env_(env), spanning_writes_(spanning_writes), rule_changes_(rule_changes) {}

  // Adds any missing rules. Call it for each new cluster view, and once a second.
  void check();

 private:
  using Rules = std::vector<std::string>;

  void warn_of_growth();
  Rules missing_configured_rules();
  Rules rules_for_queues();
  bool is_small(const std::string& prefix);
  runtime::Async<void> add(Rules rules, std::string reason);

  ShardEnv& env_;
  SpanningWrites& spanning_writes_;
  RuleChanges& rule_changes_;
  bool has_configured_rules_ = false, has_outgrown_replicas_ = false;
  uint64_t next_attempt_us_ = 0, backoff_us_ = 0;
};

}  // namespace quorate::redis
