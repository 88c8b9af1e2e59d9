// Meetings: connecting to nodes by their address until they are members.
//
// A meeting ends when its node is a member, when it turns out to be this node itself, or, unless
// it is one of a seed, when it was refused or time is up. What becomes of it is logged: that it
// does not work at first, and how it ended. Thread: that of the loop. Units: microseconds.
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
  static constexpr uint64_t kSeedPatienceUs = 30'000'000;
  enum class SeedState : uint8_t {
    unmet,
    foreign,  // when it last answered, it held the data of another cluster
    met,      // it is or was a member, or is this node
  };
  using SeedStates = std::map<std::string, SeedState>;  // by "host:port"
  struct Parts {
    runtime::Loop& loop;
    ClusterHost& host;
    object::NodeId self;
    std::function<cluster::PeerLinks&()> links;
    // Tells a node that was reached that it is to join, or it us.
    std::function<void(const object::NodeId&)> introduce;
    std::function<bool(const object::NodeId&)> is_member;
  };

  explicit Meetings(Parts parts) : parts_(std::move(parts)) {}

  // Returns what attempt() begins.
  uint64_t add(Kind kind, const ClusterSeed& whom);
  void attempt(uint64_t id);
  // The node will not have us.
  void refused(const object::NodeId& node, const std::string& reason);
  // Whether a seed may lead this node to a cluster, so that an empty one does not serve clients
  // yet: one that answers and is no member may, and for kSeedPatienceUs one that does not answer.
  // A node that has joined others waits for kSeedPatienceUs at most while they are all empty, and
  // only for the first attempt at each seed once they hold data.
  enum class Joined : uint8_t { nobody, empty_nodes, nodes_with_data };
  bool may_lead_to_a_cluster(Joined joined) const;
  SeedStates seed_states() const;

 private:
  struct Meeting {
    Kind kind = Kind::command;
    ClusterSeed whom;
    std::optional<object::NodeId> reached;
    unsigned failures = 0, ends = 0;
    bool answered = false;  // at the last attempt
    uint64_t give_up_us = 0;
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
  void failed(uint64_t id, const std::string& reason, bool for_good);

  Parts parts_;
  std::map<uint64_t, Meeting> meetings_;
  SeedStates seeds_;
  uint64_t begun_ = 0;
};

}  // namespace quorate::server
