// ReplicaMap says, for each slot, which other nodes get this node's changes and how many of them
// make a write quorum. It is computed from a ClusterView (docs/internals/cluster.md).
//
// A Group here is the slots with the same replicas, not an election group. Thread: any.
#pragma once

#include <algorithm>
#include <boost/container/small_vector.hpp>
#include <cstdint>
#include <memory>
#include <vector>

#include "quorate/cluster/cluster_view.h"
#include "quorate/coordinator/locks/replica_sets.h"
#include "quorate/object/change.h"
#include "quorate/object/dot.h"

namespace quorate::coordinator {

struct ReplicaMap {
  using Peer = uint32_t;
  static constexpr uint16_t kNoGroup = UINT16_MAX;

  // A write needs acknowledgements from `needed` of these peers.
  struct Requirement {
    boost::container::small_vector<Peer, 4> peers;
    unsigned needed = 0;                 // W - 1 if the local copy counts
    ReplicaSets sets = kAllReplicaSets;  // Replies about these replica sets wait for this quorum.

    friend bool operator==(const Requirement&, const Requirement&) = default;
  };
  struct Group {
    Requirement others;  // Its peers are all the nodes that are sent the changes.
    bool own = true;     // This node is in the preference list, so its copy counts.

    // The number of copies that the write quorum needs, the local one included.
    unsigned copies_max() const { return others.needed + 1; }
    unsigned majority() const { return static_cast<unsigned>(others.peers.size() + 1) / 2 + 1; }
    // Returns the requirement for changes that need `copies` instead of copies_max().
    Requirement for_copies(unsigned copies) const {
      return {others.peers, copies - std::min(copies, 1U)};
    }
  };

  std::vector<object::NodeId> peers;  // indexed by Peer
  std::vector<bool> down;             // indexed by Peer; true if the node is not healthy
  std::vector<Group> groups;
  std::vector<uint16_t> group_of_slot;  // kNoGroup if this node is not a replica of the slot
  // The group that gets the changes of a slot's keys with a sloppy quorum, if this node is the
  // slot's first stand-in (ClusterView::stand_ins). Otherwise it is kNoGroup, and those keys use
  // `group_of_slot`.
  std::vector<uint16_t> sloppy_group_of_slot;
  std::shared_ptr<const cluster::ClusterView> view;  // null if no slot has a sloppy group

  uint16_t group_of(const object::Change& change) const {
    if (view == nullptr) [[likely]]
      return group_of_slot[change.slot];
    return group_of_sloppy(change);
  }
  // Returns the group with every node that a change of the slot may be sent to.
  uint16_t widest_group(uint16_t slot) const {
    const uint16_t sloppy = view == nullptr ? kNoGroup : sloppy_group_of_slot[slot];
    return sloppy == kNoGroup ? group_of_slot[slot] : sloppy;
  }

  static std::shared_ptr<const ReplicaMap> of(std::shared_ptr<const cluster::ClusterView> view);

 private:
  uint16_t group_of_sloppy(const object::Change& change) const;
};

}  // namespace quorate::coordinator
