// RuleChurn keeps adding and removing colocation rules through random nodes. The rules match most
// keys of any workload. Thread: the simulator's one.
#pragma once

#include <algorithm>
#include <array>
#include <optional>
#include <string>

#include "simulator/sim_client.h"

namespace quorate::sim {

class RuleChurn {
 public:
  RuleChurn(SimCluster& cluster, runtime::Random& random) : cluster_(cluster), random_(random) {}

  void step() {
    const uint64_t now_us = cluster_.world().now_us();
    if (now_us < next_us_) return;
    next_us_ = now_us + random_.below(400 * kMs);
    const auto node = static_cast<unsigned>(random_.below(cluster_.size()));
    if (!cluster_.node(node).running()) return;
    const char* const action = random_.below(2) == 0 ? "ADD" : "REMOVE";
    SimClient(cluster_, node)
        .send({{"DYN.COLOCATE", action, kRules.at(random_.below(kRules.size()))}});
  }

  // Removes all rules, and returns a violation or nothing. REQUIRES: the faults have ended.
  std::string finish() {
    std::string reply;
    for (unsigned attempt = 0; attempt < 30 && reply != redis::kOk; ++attempt) {
      cluster_.world().run_for(kSecond);
      const unsigned node = attempt % cluster_.size();
      if (!cluster_.node(node).running() || cluster_.node(node).view()->alone()) continue;
      SimClient client(cluster_, node);
      reply = client.run({"DYN.COLOCATE", "ADD", kRules[0], kRules[1], kRules[2]});
      if (reply == redis::kOk)
        reply = client.run({"DYN.COLOCATE", "REMOVE", kRules[0], kRules[1], kRules[2]});
    }
    return reply == redis::kOk ? "" : "the rules cannot be removed: " + reply;
  }

 private:
  static constexpr std::array kRules{"*a", "*o", "all=*e,*l,*n"};

  SimCluster& cluster_;
  runtime::Random& random_;
  uint64_t next_us_ = 0;
};

}  // namespace quorate::sim
