// SeedWait decides when an empty node may begin to serve clients, whose first write fixes its
// cluster key (docs/internals/membership.md, "Founding").
//
// A node that has joined a cluster which was founded earlier only tries each seed once. Otherwise
// any seed that it has not met may have the cluster's data, so the node founds a cluster only when
// it has met all of them, or on the operator's command. Without persistence a majority of the seeds
// is enough, because the other nodes stop serving when they are no majority (vacancies.h).
//
// Thread: the control thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <vector>

#include "quorate/cluster/gossip.h"
#include "quorate/cluster/membership_notes.h"
#include "quorate/runtime/loop.h"

#include "server/membership/meetings.h"

namespace quorate::server {

class SeedWait {
 public:
  // REQUIRES: the references outlive it.
  SeedWait(runtime::Loop& loop, const Meetings& meetings, bool is_persistent, bool has_been_member)
      : loop_(loop),
        meetings_(meetings),
        is_persistent_(is_persistent),
        has_been_member_(has_been_member) {}

  // Call it in each turn until it returns true. It logs what the node waits for.
  bool may_serve(const cluster::Gossip& gossip);
  // Whether no seed can belong to another cluster that serves.
  bool may_found(const cluster::Gossip& gossip);
  // Whether so many members respond that no other nodes with the same seeds can form a cluster.
  bool has_most_seeds(const cluster::Gossip& gossip) const;
  // Implements DYN.BOOTSTRAP: from now on only the seeds that were met count.
  void waive_unmet_seeds() { is_waived_ = true; }
  std::vector<cluster::MembershipNotes::Note> awaited_seeds() const;

 private:
  uint64_t now_us() const { return loop_.clock().monotonic_us(); }
  bool is_over(const cluster::Gossip& gossip);
  void log_wait();

  runtime::Loop& loop_;
  const Meetings& meetings_;
  const bool is_persistent_, has_been_member_;
  const uint64_t started_us_ = now_us();
  std::optional<uint64_t> majority_since_us_, logged_us_;
  bool is_waived_ = false;
};

}  // namespace quorate::server
