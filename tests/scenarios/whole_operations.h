// WholeOperations: clients move jobs between lists and sets of several nodes, and make transfers by
// MULTI and by scripts, while nodes crash and come back. Each operation must have one outcome: no
// job is gone from both keys, and no transfer has only one of its two ends. No job may be in two
// keys either.
#pragma once

#include <cstdint>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "quorate/runtime/random.h"

#include "redis/memory_stream.h"
#include "redis/reply_text.h"
#include "simulator/sim_cluster.h"

namespace quorate::sim {

class WholeOperations {
 public:
  enum class Crashes : uint8_t {
    one_node,
    all_nodes,   // at the same moment; they start again one by one
    power_cuts,  // the same, under appendfsync always, and the disks lose what was not synced
  };

  explicit WholeOperations(uint64_t seed, Crashes crashes = Crashes::one_node,
                           ClusterSetup setup = {}, cluster::Quorum quorum = {});

  // What was violated; empty if nothing was.
  std::string run();
  unsigned answered() const { return answered_; }
  unsigned uncertain() const { return uncertain_; }

 private:
  struct Transfer {
    std::string mark, from, to;
    bool acknowledged = false;
  };
  struct Client {
    unsigned node = 0;
    std::shared_ptr<redis::Wire> wire;
    size_t replies = 0;  // that it waits for; 0: none
    size_t transfer = SIZE_MAX;
    uint64_t next_at_us = 0;
    redis::Words move = {};  // its last request, unless that was a transfer
  };

  uint64_t below(uint64_t limit) { return random_->below(limit); }
  std::string some(const std::string& kind) { return kind + std::to_string(below(kKeys)); }
  void fill();
  void step(Client& client);
  void begin(Client& client);
  void begin_transfer(Client& client);
  void end(Client& client);
  void disturb();
  void crash_all_nodes();
  std::string lost_jobs();
  std::string half_transfers();

  static constexpr unsigned kNodes = 3, kClients = 8, kKeys = 6, kJobs = 20, kOperations = 400;

  const Crashes crashes_;
  std::unique_ptr<runtime::Random> random_;
  SimCluster cluster_;
  std::vector<Client> clients_;
  std::vector<Transfer> transfers_;
  unsigned begun_ = 0, answered_ = 0, uncertain_ = 0, outages_ = 0;
  unsigned down_ = kNodes;  // none
  uint64_t next_disturbance_us_ = 0;
};

}  // namespace quorate::sim
