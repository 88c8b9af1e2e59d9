// Histories in which clients read through replicas with read leases while something goes wrong.
// Each exercises one rule of docs/internals/leases.md, "Read leases", and returns the violation of
// linearizability that it found, or an empty string.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "simulator/sim_cluster.h"

namespace quorate::sim {

// Three nodes and one register, which is written with growing numbers. No read may return less than
// an operation that had completed before it began.
class LeasedRegister {
 public:
  static constexpr unsigned kLeader = 0, kHolder = 1, kThird = 2;

  explicit LeasedRegister(uint64_t seed);

  SimCluster& cluster() { return cluster_; }
  coordinator::ShardCluster& shard(unsigned node) {
    return *cluster_.node(node).shards()[0].cluster;
  }
  const std::string& key() const { return key_; }
  std::string key_led_by(unsigned node);

  // Adds a client that reads these keys in turn. They all stand for the register.
  void add_reader(unsigned node, std::vector<std::string> keys);
  void add_reader(unsigned node) { add_reader(node, {key_}); }
  // Adds the only client that writes. With several keys it uses a transaction.
  void add_writer(unsigned node, std::vector<std::string> keys);
  void add_writer(unsigned node) { add_writer(node, {key_}); }
  void run_for(uint64_t us);
  // Runs until the node holds leases on all slots that it does not lead.
  void await_leases(unsigned node);

  const std::string& violation() const { return violation_; }
  uint64_t completed() const { return completed_; }
  // How long writes waited in all, counting only those that took much longer than a round trip.
  uint64_t write_delay_us() const { return write_delay_us_; }

 private:
  struct Client {
    unsigned node = 0;
    std::shared_ptr<redis::Wire> wire;
    std::vector<std::string> keys;
    bool writes = false;
    size_t requests = 0;
    size_t replies_missing = 0;
    uint64_t began_us = 0;
    uint64_t at_least = 0;  // what had completed when the read began
  };

  void begin(Client& client);
  void take_replies(Client& client);

  SimCluster cluster_;
  std::string key_;
  std::vector<Client> clients_;
  uint64_t written_ = 0, completed_ = 0;
  uint64_t write_delay_us_ = 0;
  std::string violation_;
};

std::string write_past_a_distant_holder(uint64_t seed);
std::string read_a_quorum_past_a_distant_holder(uint64_t seed);
std::string cut_off_a_holder(uint64_t seed);
// Also reports writes that wait for half a second in all.
std::string slow_down_a_holder(uint64_t seed);
std::string repair_only_the_leader(uint64_t seed);
std::string repair_only_the_holder(uint64_t seed);
std::string lease_to_a_stale_replica(uint64_t seed);
std::string restart_the_leader_beyond_its_holder(uint64_t seed);
std::string restart_the_voter_of_a_leader_lease(uint64_t seed);
std::string commit_transactions_past_holders(uint64_t seed);

}  // namespace quorate::sim
