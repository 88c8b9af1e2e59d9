// SeedWait decides when an empty node may found a cluster, and when it may begin to serve clients
// (docs/internals/membership.md, "Founding").
//
// Any seed that it has not met may have the cluster's data, so the node founds a cluster only
// together with all of them, or on the operator's command. Without persistence a majority of the
// seeds is enough, because the other nodes stop serving when they are no majority (vacancies.h). A
// node that has joined a cluster tries each seed once before it serves.
//
// Not every member need be a seed. A seed may be a name that leads to another node after each
// restart, so whoever meets a node at one of its seeds marks it in a cluster setting.
//
// Thread: the control thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <vector>

#include "quorate/cluster/configuration.h"
#include "quorate/cluster/gossip.h"
#include "quorate/cluster/membership_notes.h"
#include "quorate/runtime/loop.h"

#include "membership/meetings.h"

namespace quorate::server {

class SeedWait {
 public:
  // REQUIRES: the references outlive it.
  SeedWait(runtime::Loop& loop, const Meetings& meetings, const ClusterControlSettings& settings)
      : loop_(loop), meetings_(meetings), settings_(settings) {}

  // Returns the marks that this node has to announce.
  std::vector<cluster::Setting> missing_marks(const cluster::MemberList& members) const;
  // Call it in each turn until it returns true. It logs what the node waits for.
  bool may_serve(const cluster::Gossip& gossip, const cluster::Configuration& configuration);
  // Whether the members that respond may found a cluster, because no other nodes can do so.
  bool may_found(const cluster::Gossip& gossip);
  // Whether so many members respond that no other nodes with the same seeds can form a cluster.
  bool has_most_seeds(const cluster::Gossip& gossip) const;
  // Implements DYN.BOOTSTRAP: from now on only the seeds that were met count.
  void waive_unmet_seeds() { is_waived_ = true; }
  std::vector<cluster::MembershipNotes::Note> awaited_seeds() const;

 private:
  struct Presence {
    size_t seeds = 0;  // all that are expected
    size_t responding_members = 0, responding_seeds = 0;
  };

  Presence presence(const cluster::Gossip& gossip) const;
  uint64_t now_us() const { return loop_.clock().monotonic_us(); }
  bool is_over(const cluster::Gossip& gossip, const cluster::Configuration& configuration) const;
  bool has_all_seeds(const cluster::Gossip& gossip) const;
  void log_wait();

  runtime::Loop& loop_;
  const Meetings& meetings_;
  const ClusterControlSettings& settings_;
  const uint64_t started_us_ = now_us();
  std::optional<uint64_t> majority_since_us_, logged_us_;
  bool is_waived_ = false;
};

}  // namespace quorate::server
