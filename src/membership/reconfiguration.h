// Reconfiguration holds the configuration that this node uses, and decides when to propose the next
// one (docs/internals/membership.md, "Configurations").
//
// Any node proposes the first configuration, and those that its operator asks for. The steps of a
// move are proposed by the *planner*, which is the healthy acceptor with the lowest ID. Paxos keeps
// that safe when the nodes disagree about the planner. Thread: the control thread.
#pragma once

#include <cstdint>
#include <functional>
#include <list>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string_view>
#include <vector>

#include "quorate/cluster/cluster_view.h"
#include "quorate/cluster/gossip.h"
#include "quorate/membership/cluster_control.h"
#include "quorate/runtime/async.h"

#include "membership/configuration_paxos.h"
#include "membership/member_file.h"
#include "membership/moves.h"

namespace quorate::server {

// The reason for refusing a change of members or quorums before configuration 1 can be chosen.
inline constexpr const char* kUpgradeUnfinished =
    "the members and quorums of a cluster cannot change until all nodes run 0.15.0 without "
    "hold-data-format. A cluster with 'persistence no' upgrades by stopping all nodes, or by "
    "REPLICAOF into a new cluster";

class Reconfiguration {
 public:
  struct Parts {  // all must outlive it
    runtime::Loop& loop;
    runtime::Random& random;
    cluster::PeerLinks& links;
    MemberFile& member_file;
    MemberFile& promise_file;
    const ClusterControlSettings& settings;
    const uint64_t& cluster_key;
    std::function<cluster::Gossip&()> gossip;
    std::function<bool()> may_found;
    NodePredicate may_join;
  };
  using Done = redis::SettingsChanged;

  explicit Reconfiguration(Parts parts);

  // A chosen configuration is used only once it is on disk.
  const cluster::Configuration& current() const { return current_; }
  // Brings current() up to date with the member list and its file. Returns whether it has changed.
  bool follow_member_list();
  // Call this when the member list has been replaced.
  void reset();
  // Call it in each turn. REQUIRES: the view is that of current().
  void update(const cluster::ClusterView& view);
  // Returns false for a message of another type.
  bool receive(const object::NodeId& from, uint8_t type, std::string_view body);
  ConfigurationPaxos& paxos() { return paxos_; }
  // Whether this node has chosen the first configuration of an empty cluster.
  bool has_founded() const { return has_founded_; }

  // The shard has done its part in the stage of a move that has this ring digest.
  void note_transferred(const cluster::ClusterView& view, unsigned shard, uint64_t ring_digest);
  // With `is_forced`, the other members are enough to choose this, even if they are a minority.
  // `done` waits until the members that respond have handed over their slots. It may be null.
  void remove(const std::vector<object::NodeId>& nodes, cluster::Departure::Cause cause,
              bool is_forced, Done done);
  void change_quorum(const cluster::Quorum& quorum, Done done);

 private:
  struct Command {
    std::function<void(cluster::Configuration&)> apply;
    bool is_forced = false;
    std::vector<object::NodeId> awaited = {};  // These must have left before it is done.
    Done done;
    uint64_t since_us = 0;
    bool is_uncertain = false;  // An acceptor may have its value.
  };

  // A member has done its part in the stage of this configuration.
  struct Report {
    uint64_t version = 0;
    uint64_t definitions = 0;  // the digest of the shared definitions that it has

    friend bool operator==(const Report&, const Report&) = default;
    void fields(this auto& self, auto& io) { io(self.version, wire::fixed(self.definitions)); }
  };

  const object::NodeId& self() const { return parts_.settings.node; }
  const cluster::MemberList& members() const { return parts_.gossip().members(); }
  uint64_t now_us() const { return parts_.loop.clock().monotonic_us(); }
  bool responds(const object::NodeId& node) const;
  std::vector<const cluster::Member*> responding_members() const;
  std::optional<object::NodeId> planner() const;
  bool may_choose_first(const cluster::Configuration& next) const;
  cluster::Configuration amended_by(const Command& command) const;
  Acceptors acceptors_for(const cluster::Configuration& next, bool is_forced) const;
  bool can_reach(const Acceptors& acceptors) const;
  void submit(Command command);
  std::optional<runtime::Status> outcome_of(const Command& command) const;
  void end_commands();
  void report_readiness(const cluster::ClusterView& view);
  void propose_next(const cluster::ClusterView& view);
  void propose(cluster::Configuration next, Acceptors acceptors);
  runtime::Async<void> attempt(cluster::Configuration next, Acceptors acceptors);

  Parts parts_;
  cluster::Configuration current_;
  std::optional<cluster::Setting> adopted_;  // the setting that current_ was read from
  ConfigurationPaxos paxos_;
  std::list<Command> commands_;
  std::map<object::NodeId, Report> ready_;  // the last report of each node
  uint64_t transferred_ring_ = 0;
  std::set<unsigned> transferred_;  // the shards that are done under transferred_ring_
  Report reported_;
  uint64_t next_report_us_ = 0;
  unsigned failures_ = 0;  // of consecutive attempts
  bool has_founded_ = false;
  std::unique_ptr<runtime::Timer> wake_;
  runtime::Async<void> attempt_;
};

}  // namespace quorate::server
