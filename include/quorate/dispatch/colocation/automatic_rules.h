// AutomaticRules adds the colocation rules (patterns that make keys share a slot) that no client
// has asked for: those of the directive `colocate`, once after each start, and those for job queues
// under `auto-colocate`. It also warns of multi-slot writes when the cluster gets more nodes than
// replicas. Thread: the shard's.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "quorate/engine/shard_engine.h"

namespace quorate::redis {

class AutomaticRules {
 public:
  explicit AutomaticRules(ShardEngine& engine) : engine_(engine) {}

  // Adds any missing rules. Call it for each new cluster view, and once a second.
  void check();

 private:
  using Rules = std::vector<std::string>;

  void warn_of_growth();
  Rules missing_configured_rules();
  Rules rules_for_queues();
  bool is_small(const std::string& prefix);
  runtime::Async<void> add(Rules rules, std::string reason);

  ShardEngine& engine_;
  bool has_configured_rules_ = false, has_outgrown_replicas_ = false;
  uint64_t next_attempt_us_ = 0, backoff_us_ = 0;
};

}  // namespace quorate::redis
