// SeedConflict detects that the seeds of a node belong to two clusters which both have data (a
// split brain).
//
// An operator can found a cluster without a seed that does not respond (DYN.BOOTSTRAP). That seed
// may have the only surviving disk. The new cluster therefore marks the seed in its settings, so
// the mark is on the disk of every member. A node is in conflict, and not ready, in two cases:
//
// - The cluster was formed without a seed that later responded with the data of another cluster.
// - More of its seeds have the data of another cluster than its own cluster has healthy members.
//
// A foreign node at the address of a former member is neither, so a healthy cluster stays ready.
// The conflict ends when the seed has become a member, or is no longer in `cluster-seeds`. Thread:
// the control thread. See docs/operating/running-a-cluster.md.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "quorate/cluster/member_list.h"

#include "membership/meetings.h"

namespace quorate::server {

class SeedConflict {
 public:
  struct Situation {
    const cluster::MemberList& members;
    Meetings::SeedStates seeds;
    object::NodeId self{};
    uint64_t cluster_key = 0;
    size_t healthy_members = 0;
    bool forming = false;  // this node has founded its cluster, which holds no data yet
  };

  // Returns the marks that this node has to announce.
  static std::vector<cluster::Setting> new_marks(const Situation& now);
  // Returns whether active() has changed, and logs it if so.
  bool update(const Situation& now);
  bool active() const { return active_; }

 private:
  bool active_ = false;
};

void copy_seed_marks(const cluster::MemberList& from, cluster::MemberList& to);

}  // namespace quorate::server
