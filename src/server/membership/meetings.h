// Meetings connects to nodes that are known only by address (seeds and CLUSTER MEET), and retries
// until they are members.
//
// A meeting ends when its node has become a member or turns out to be this node itself. A CLUSTER
// MEET also ends when it is refused or times out; a seed is retried indefinitely. The first failure
// and the outcome are logged. Thread: the thread of the loop. Times are in microseconds.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "quorate/cluster/peer_links.h"
#include "quorate/runtime/loop.h"
#include "quorate/server/membership/cluster_control.h"

namespace quorate::server {

class Meetings {
 public:
  enum class Kind : uint8_t { command, seed };
  static constexpr uint64_t kSeedTimeoutUs = 30'000'000;
  enum class SeedState : uint8_t {
    unmet,
    foreign,  // when it last responded, it had the data of another cluster
    met,      // it is or was a member, or is this node
  };
  using SeedStates = std::map<std::string, SeedState>;  // by "host:port"
  struct Parts {
    runtime::Loop& loop;
    ClusterHost& host;
    object::NodeId self;
    std::function<cluster::PeerLinks&()> links;
    // Begins to merge member lists with a node that was reached.
    std::function<void(const object::NodeId&)> introduce;
    std::function<bool(const object::NodeId&)> is_member;
  };

  explicit Meetings(Parts parts) : parts_(std::move(parts)) {}

  // Registers a meeting and returns its id. attempt() starts it.
  uint64_t add(Kind kind, const ClusterSeed& target);
  void attempt(uint64_t id);
  // Reports a change of the member list.
  void members_changed();
  // Reports that the node has refused to merge with this one.
  void refused(const object::NodeId& node, const std::string& reason);
  // Whether a seed may still lead this node to a cluster, in which case an empty node must not
  // serve clients yet. That is true of a seed that responds but is not a member, and for
  // kSeedTimeoutUs of one that does not respond. A node that has already joined others waits at
  // most kSeedTimeoutUs while they are all empty, and only for the first attempt at each seed once
  // they have data.
  enum class Joined : uint8_t { none, empty_nodes, nodes_with_data };
  bool may_lead_to_a_cluster(Joined joined) const;
  bool has_unmet_seed() const;
  SeedStates seed_states() const;

 private:
  struct Meeting {
    Kind kind = Kind::command;
    ClusterSeed target;
    std::optional<object::NodeId> reached;
    unsigned failures = 0, ends = 0;
    bool responded = false;  // in the last attempt
    // The node of a CLUSTER MEET has been a member. A retry would undo a CLUSTER FORGET.
    bool succeeded = false;
    uint64_t deadline_us = 0;
    std::unique_ptr<runtime::Timer> timer;

    std::string address() const;
    std::string name() const;
  };

  uint64_t now_us() const { return parts_.loop.clock().monotonic_us(); }
  bool has_met(const Meeting& meeting) const {
    return meeting.reached && parts_.is_member(*meeting.reached);
  }
  void reached(uint64_t id, runtime::Result<object::NodeId> met);
  void check(uint64_t id, const object::NodeId& node);
  void ended(uint64_t id);
  void failed(uint64_t id, const std::string& reason, bool permanent);

  Parts parts_;
  std::map<uint64_t, Meeting> meetings_;
  SeedStates seeds_;
  uint64_t begun_ = 0;
};

}  // namespace quorate::server
