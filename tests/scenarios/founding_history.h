// FoundingHistory starts, wipes, cuts off and restarts nodes that have each other as seeds, while a
// client of each node increments counters. It wipes a node only when all earlier ones are replaced,
// so that each group loses at most a minority at a time.
//
// It checks that no two clusters acknowledge writes, that no acknowledged increment is lost, and
// that all nodes serve all keys within a minute of the last fault. Without persistence, a node that
// has been in a minority for a minute is removed, and drops its data. Keys may then be lost, and a
// new cluster may follow the old one, but the old one must acknowledge nothing afterwards. No
// running node may be removed earlier.
//
// Thread: the simulator's one.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "quorate/runtime/random.h"

#include "simulator/sim_client.h"
#include "simulator/sim_cluster.h"

namespace quorate::sim {

// Whether each node runs, and has as its members exactly these nodes, all of them alive and normal.
bool is_whole(SimCluster& cluster);
// Whether the node acknowledges writes of keys in all groups.
bool serves_all_keys(SimCluster& cluster, unsigned node);
// Describes the node's view, for the message of a failure.
std::string members_seen_by(SimCluster& cluster, unsigned node);

class FoundingHistory {
 public:
  struct Options {
    unsigned nodes = 3;
    bool is_persistent = true;
  };

  FoundingHistory(uint64_t seed, Options options);

  // Returns what was violated, with the faults that led to it, or an empty string.
  std::string run();
  unsigned wipes() const { return wipes_; }
  uint64_t acknowledged() const { return acknowledged_; }

 private:
  struct Counter {
    int64_t highest = 0;
    std::set<int64_t> values;  // all that were acknowledged
  };
  struct Increment {
    unsigned counter = 0;
    uint64_t sent_us = 0;
    uint64_t cluster_key = 0;  // of the node, when the request was sent
    int64_t floor = 0;         // the highest value that had been acknowledged by then
  };
  struct Client {
    std::unique_ptr<SimClient> connection;
    std::optional<Increment> pending;
  };

  uint64_t now_us() { return cluster_.world().now_us(); }
  uint64_t duration_us();
  void note(const std::string& event);

  void start_all();
  void inject_fault();
  void cut_off();
  void heal();
  void stop(unsigned node);
  void start(unsigned node);
  bool may_wipe();
  bool has_removed_a_running_node(unsigned node);
  bool may_remove_running_nodes();
  void await_recovery();

  void work_for(uint64_t us);
  void step_client(unsigned node);
  void check(unsigned node, const Increment& increment, int64_t value);

  const Options options_;
  SimCluster cluster_;
  const std::unique_ptr<runtime::Random> random_;
  std::vector<Client> clients_;
  std::set<unsigned> stopped_;
  std::map<unsigned, std::set<object::NodeId>> known_members_;  // by node, since its start
  bool is_cut_ = false, may_lose_keys_ = false;
  std::map<std::pair<uint64_t, unsigned>, Counter> counters_;  // by cluster key and number
  // The keys of the clusters that have acknowledged a write, each with the time of its first.
  std::vector<std::pair<uint64_t, uint64_t>> clusters_;
  unsigned wipes_ = 0;
  uint64_t acknowledged_ = 0;
  uint64_t first_cut_us_ = 0;
  std::string events_, violation_;
};

}  // namespace quorate::sim
