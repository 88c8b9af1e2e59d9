// SimCluster is a cluster of simulated nodes, into which a test injects faults.
//
// The first nodes form the cluster, and the spare ones join when the test says so. Clients connect
// to any node. By default a node has one shard, and an oracle tells it of the others
// (oracle_membership.h). ClusterSetup selects more shards, or the server's real gossip and
// membership (gossip_membership.h).
//
// Thread: the simulator's one.
#pragma once

#include <functional>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "quorate/cluster/cluster_view.h"
#include "quorate/cluster/member_list.h"

#include "redis/command_harness.h"
#include "redis/reply_text.h"
#include "simulator/membership.h"
#include "simulator/oracle_membership.h"
#include "simulator/sim_network.h"
#include "simulator/sim_node.h"

namespace quorate::sim {

inline std::string key_of(int i) { return "key-" + std::to_string(i); }

enum class MembershipKind : uint8_t { oracle, gossip };

struct ClusterSetup {
  MembershipKind membership = MembershipKind::oracle;
  unsigned shards = 1;  // per node
  cluster::Coordinators coordinators = cluster::Coordinators::spread;
  bool holds_data_format = false;  // the oldest that a member may have
  // If not, a node starts empty each time, and crashes when it drops its data. This needs gossip.
  bool is_persistent = true;
};

class SimCluster {
 public:
  static constexpr uint64_t kDetectionUs = OracleMembership::kDetectionUs;

  SimCluster(uint64_t seed, unsigned nodes, cluster::Quorum quorum = {},
             SimLink::Options links = {}, unsigned spare = 0);
  // One of several clusters in a world. Its nodes are numbered from `first_node` on.
  struct Site {
    std::shared_ptr<SimWorld> world;
    std::shared_ptr<SimNetwork> network;
    NodeId first_node = 1;
  };
  SimCluster(Site site, uint64_t seed, unsigned nodes, cluster::Quorum quorum, unsigned spare);
  ~SimCluster();
  SimCluster(const SimCluster&) = delete;
  SimCluster& operator=(const SimCluster&) = delete;

  SimWorld& world() { return world_; }
  SimNode& node(unsigned i) { return *nodes_[i]; }
  unsigned size() const { return static_cast<unsigned>(nodes_.size()); }
  SimNode::Options& options() { return options_; }

  // These three must be called before the first node starts.
  void set_up(ClusterSetup setup);
  void set_conflict_rules(std::vector<cluster::ConflictRule> rules) {
    config_.conflict_rules = std::move(rules);
  }
  void set_weights(std::vector<uint32_t> weights) { config_.weights = std::move(weights); }

  // Starts all nodes except the spare ones, and runs until they are one cluster.
  void start();
  // Starts one node, or restarts it after a crash.
  void start(unsigned i);
  bool has_started(unsigned i) const { return started_.contains(i); }
  void crash(unsigned i);
  // Crashes the node for good, as if its disk had failed. It then counts as having left.
  void lose(unsigned i);
  // Empties the node's data directory. REQUIRES: it is down.
  void wipe(unsigned i) { nodes_[i]->restore({}); }
  // Stops the node's process for so long. The node is not told, and the others take it for dead.
  void pause(unsigned i, uint64_t us);
  // Starts a spare node, which then joins in stages. REQUIRES: the previous node has joined.
  void join(unsigned i);
  bool joined(unsigned i) const { return membership_->joined(i); }
  // Makes the node hand its slots over to the others, also in stages.
  void leave(unsigned i) { membership_->leave(i); }
  bool left(unsigned i) const { return lost_.contains(i) || membership_->left(i); }
  // Partitions the network between the two groups of nodes, in both directions.
  void part(const std::vector<unsigned>& one, const std::vector<unsigned>& other);
  // Holds back what one node sends to another. The membership is not told.
  void block(unsigned from, unsigned to) {
    network_.block(nodes_[from]->number(), nodes_[to]->number());
  }
  void unblock(unsigned from, unsigned to) {
    network_.unblock(nodes_[from]->number(), nodes_[to]->number());
  }
  // Resets the connections between two nodes, so that what is in flight is lost.
  void cut(unsigned one, unsigned other) {
    network_.cut(nodes_[one]->number(), nodes_[other]->number());
  }
  void heal();
  // Between the node and the others, from now on.
  void set_delay(unsigned i, Delay delay) { network_.set_delay(nodes_[i]->number(), delay); }

  // Does what CONFIG SET coordinators does, which the simulated nodes lack. REQUIRES: gossip.
  void change_coordinators(unsigned through, cluster::Coordinators value);

  // See OracleMembership for these two. REQUIRES: the cluster uses the oracle.
  void notice_liveness_after(uint64_t delay_us) { oracle().notice_liveness_after(delay_us); }
  cluster::MemberList& members() { return oracle().members(); }

  // The reply that a client of the node gets on a connection of its own.
  std::string run(unsigned i, const redis::Words& words);
  // Connects a client to the node's first shard.
  std::shared_ptr<redis::Wire> connect(unsigned i) { return nodes_[i]->connect(0); }
  // Connects a client to each of the node's shards in turn.
  std::shared_ptr<redis::Wire> connect_to_next_shard(unsigned i);

  // Where the node believes that the key's slot is led.
  unsigned leader_of(unsigned i, std::string_view key);
  uint16_t slot_of(std::string_view key) { return object::key_slot(key); }

 private:
  OracleMembership& oracle();

  const Site site_;
  SimWorld& world_ = *site_.world;
  SimNetwork& network_ = *site_.network;
  SimNode::Options options_;
  ClusterConfig config_;
  std::unique_ptr<Membership> membership_;  // It outlives the nodes, whose control planes use it.
  std::vector<std::unique_ptr<SimNode>> nodes_;
  std::vector<std::shared_ptr<redis::Wire>> wires_;
  std::set<unsigned> started_, lost_;
  std::vector<unsigned> next_shards_;  // by node
};

}  // namespace quorate::sim
