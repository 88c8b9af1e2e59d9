// MixedWorkload adds to a FailoverHistory the requests that are no strict writes of keys:
//
// - Loose writes add fields to a hash that transfers change. None that is acknowledged may be lost.
// - Users, function libraries and indexes are defined. All nodes must have the acknowledged ones,
//   and none may have a refused one.
// - A cache of hashes exceeds the memory. Each hash must be whole or absent.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "quorate/runtime/random.h"

#include "history/serializability.h"
#include "simulator/sim_cluster.h"

namespace quorate::sim {

class MixedWorkload {
 public:
  using Outcome = history::Transaction::Outcome;
  struct Request {
    std::vector<redis::Words> commands;
    // Receives the last reply, and returns a violation or an empty string.
    std::function<std::string(Outcome, const std::string& reply)> check;
  };

  // Limits the memory of the nodes. REQUIRES: they have started, and both arguments outlive it.
  MixedWorkload(SimCluster& cluster, runtime::Random& random);

  // The fields that are added to `shared_hash` have the value 0.
  Request next(const std::string& shared_hash);
  // Returns the first violation, or an empty string. REQUIRES: the faults have ended.
  std::string check_final_state();
  // How often a cached hash was absent after it had been written.
  size_t evictions() const { return evictions_; }

 private:
  // A change that has taken effect if the reply to `query` contains `name`.
  struct Addition {
    redis::Words query;
    std::string name;
    Outcome outcome = Outcome::uncertain;
  };

  Request add(std::vector<redis::Words> commands, Addition addition);
  Request use_cache();

  SimCluster& cluster_;
  runtime::Random& random_;
  std::vector<Addition> additions_;
  std::vector<bool> was_cached_;
  size_t evictions_ = 0;
};

}  // namespace quorate::sim
