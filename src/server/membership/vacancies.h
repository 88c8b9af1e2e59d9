// Vacancies removes the failed members of a cluster without persistence, as an operator would with
// CLUSTER FORGET (docs/internals/membership.md, "Without persistence").
//
// Such a node restarts as a new, empty member: the *successor* of the one that had its address. A
// failed member is removed once it has a successor, after kTimeoutUs, or when the tombstones that
// wait for it exhaust the memory. Only a majority removes a member that may still be running. A
// node that has been in a minority for kTimeoutUs drops its data, which the others may have changed
// since. Thread: the control thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>

#include "quorate/cluster/gossip.h"
#include "quorate/runtime/loop.h"
#include "quorate/server/membership/cluster_control.h"

namespace quorate::server {

class Vacancies {
 public:
  static constexpr uint64_t kTimeoutUs = 60'000'000;

  // REQUIRES: the references outlive it.
  Vacancies(runtime::Loop& loop, ClusterHost& host, const ClusterControlSettings& settings)
      : loop_(loop), host_(host), self_(settings.node), seeds_(settings.seeds.size()) {}

  // Returns a member that this node should remove now, and tells the host if it must start over.
  // While this node has a member to remove, it also probes all others. Call it in each turn; a
  // timer makes sure that there are turns while a member has failed.
  std::optional<object::NodeId> check(cluster::Gossip& gossip);
  // Whether so many members respond that no other nodes with the same seeds can form a cluster.
  bool has_most_seeds(const cluster::Gossip& gossip) const;

 private:
  // A successor counts in the place of its predecessor, and other joining members do not count.
  struct Census {
    size_t responding = 0, failed = 0;
    bool has_responding_owner = false;
    // The responding member with the lowest id, among the normal ones if there are any.
    const cluster::Member* remover = nullptr;

    bool has_majority() const { return responding > failed; }
  };

  void note_failures(const cluster::Gossip& gossip, uint64_t now_us);
  Census take_census(const cluster::MemberList& members) const;
  bool is_successor(const cluster::Member& member, const cluster::Member& of) const;
  bool has_successor(const cluster::MemberList& members, const cluster::Member& failed) const;
  void watch_majority(const cluster::Member& own, const Census& census, uint64_t now_us);

  runtime::Loop& loop_;
  ClusterHost& host_;
  const object::NodeId self_;
  const size_t seeds_;
  std::map<object::NodeId, uint64_t> failed_since_us_;
  std::optional<uint64_t> minority_since_us_;
  std::unique_ptr<runtime::Timer> wake_;
};

}  // namespace quorate::server
