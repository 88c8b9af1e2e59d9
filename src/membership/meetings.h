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
#include <set>
#include <string>
#include <vector>

#include "quorate/cluster/peer_links.h"
#include "quorate/membership/cluster_control.h"
#include "quorate/runtime/loop.h"

namespace quorate::server {

class Meetings {
 public:
  enum class Kind : uint8_t { command, seed };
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
    cluster::NodeAddress own_address;  // as configured; the IP address may be empty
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
  // Whether the first attempt at some seed has yet to succeed or fail.
  bool is_trying_a_seed() const;
  // Whether some seed is still being contacted. A name that may resolve to several nodes is, even
  // after one of them was met.
  bool is_contacting_a_seed() const;
  // Returns the seeds that were not met, each with the reason of its last failure.
  std::vector<cluster::MembershipNotes::Note> unmet_seeds() const;
  // Returns the distinct nodes behind the seeds that were met.
  std::set<object::NodeId> seed_nodes() const;
  SeedStates seed_states() const;

 private:
  struct Meeting {
    Kind kind = Kind::command;
    ClusterSeed target;
    std::optional<object::NodeId> reached;
    unsigned failures = 0, ends = 0;
    std::string failure;  // the reason of the last one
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
  void ended(uint64_t id, const object::NodeId& node);
  void failed(uint64_t id, const std::string& reason, bool permanent);

  Parts parts_;
  std::map<uint64_t, Meeting> meetings_;
  SeedStates seeds_;
  std::map<std::string, object::NodeId> seed_nodes_;  // the first one that was met at each seed
  uint64_t begun_ = 0;
};

}  // namespace quorate::server
