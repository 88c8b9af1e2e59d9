// Vacancies removes the failed members that will not return, as an operator would with CLUSTER
// FORGET (docs/internals/membership.md, "Replacing members").
//
// A node that has lost its data starts as a new, empty member: the *successor* of the one that had
// its name. With persistence, a dead member is removed if it has a successor and each of its groups
// keeps a majority, so that no committed write is given up.
//
// Without persistence every restart is such a loss. A failed member is removed once it has a
// successor, after kTimeoutUs, or when the tombstones that wait for it exhaust the memory. Only a
// majority removes a member that may still be running. A node in a minority therefore counts as cut
// off, and after kTimeoutUs drops its data, which the others may have changed since.
//
// A *pair* of nodes with quorums of 1 has no majority after a failure, and needs none. Each node
// keeps serving, and removes the other only for a successor. When tombstones pile up, it marks the
// other as superseded (cluster/superseded_member.h).
//
// Thread: the control thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string_view>
#include <vector>

#include "quorate/cluster/gossip.h"
#include "quorate/membership/cluster_control.h"
#include "quorate/runtime/loop.h"

#include "membership/seed_wait.h"

namespace quorate::server {

class Vacancies {
 public:
  static constexpr uint64_t kTimeoutUs = 60'000'000;

  // REQUIRES: the references outlive it.
  Vacancies(runtime::Loop& loop, ClusterHost& host, const SeedWait& seeds,
            const cluster::Configuration& configuration, const ClusterControlSettings& settings)
      : loop_(loop),
        host_(host),
        seeds_(seeds),
        configuration_(configuration),
        self_(settings.node),
        is_persistent_(settings.is_persistent),
        seed_count_(settings.seeds.size()) {}

  // Returns the members that this node should give up now, and tells the host if it must start
  // over. Call it in each turn; a timer makes sure that there are turns while a timeout runs.
  std::vector<object::NodeId> check(cluster::Gossip& gossip, const cluster::ClusterView& view);
  // Whether the node is the successor of a member that is still on the ring. It joins after that
  // one is removed, so that the slots move only once.
  bool awaits_removal(const cluster::MemberList& members, const object::NodeId& node) const;
  // Whether other nodes may replace this one and the members that it reaches. It must then
  // acknowledge no write, even in a group of which these members are a majority.
  bool is_cut_off() const { return minority_since_us_.has_value(); }
  // Returns the liveness of the members for the shards. A node that is cut off uses no other one.
  std::function<cluster::Liveness(const object::NodeId&)> usable_liveness(
      const cluster::Gossip& gossip) const;

 private:
  // A successor counts in the place of its predecessor, and other joining members do not count.
  struct Census {
    size_t responding = 0, failed = 0;
    // The responding member with the lowest id, among those on the ring if there are any.
    const cluster::Member* remover = nullptr;

    bool has_majority() const { return responding > failed; }
  };

  void note_failures(const cluster::Gossip& gossip, uint64_t now_us);
  Census take_census(const cluster::MemberList& members) const;
  bool is_successor(const cluster::Member& member, const cluster::Member& of) const;
  bool has_successor(const cluster::MemberList& members, const cluster::Member& failed) const;
  bool are_owners_lost(const cluster::MemberList& members, uint64_t now_us) const;
  bool keeps_majorities(const cluster::ClusterView& view, const object::NodeId& failed) const;
  bool is_owner(const object::NodeId& node) const { return configuration_.active.has(node); }
  bool is_due(const cluster::Gossip& gossip, const cluster::ClusterView& view,
              const object::NodeId& failed, uint64_t now_us) const;
  std::vector<object::NodeId> due_members(const cluster::Gossip& gossip,
                                          const cluster::ClusterView& view, uint64_t now_us) const;
  bool is_pair(const cluster::ClusterView& view) const;
  void supersede_failed_members(cluster::Gossip& gossip, uint64_t now_us) const;
  void watch_majority(bool is_minority, uint64_t now_us);
  void start_over(std::string_view reason);

  runtime::Loop& loop_;
  ClusterHost& host_;
  const SeedWait& seeds_;
  const cluster::Configuration& configuration_;
  const object::NodeId self_;
  const bool is_persistent_;
  const size_t seed_count_;
  std::map<object::NodeId, uint64_t> failed_since_us_;
  std::optional<uint64_t> minority_since_us_;
  bool is_starting_over_ = false;
  std::unique_ptr<runtime::Timer> wake_;
};

}  // namespace quorate::server
