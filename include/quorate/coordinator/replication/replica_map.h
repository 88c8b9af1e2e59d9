// ReplicaMap: which nodes hold what beside this one, as replication needs it.
//
// Slots with the same lists of others are one group. Changes of a group's slots are sent to all of
// them, and need W copies in each list: of the ring that is in use and, while a member comes, of
// the other one (docs/internals/cluster.md). Thread: immutable once made, any thread. See
// docs/internals/cluster.md.
#pragma once

#include <algorithm>
#include <boost/container/small_vector.hpp>
#include <cstdint>
#include <memory>
#include <vector>

#include "quorate/cluster/cluster_view.h"
#include "quorate/object/change.h"
#include "quorate/object/dot.h"

namespace quorate::coordinator {

struct ReplicaMap {
  using Peer = uint32_t;
  static constexpr uint16_t kNoGroup = UINT16_MAX;

  // A write needs acknowledgements from `needed` of these peers.
  struct Requirement {
    boost::container::small_vector<Peer, 4> peers;
    unsigned needed = 0;  // W - 1 if the local copy counts

    friend bool operator==(const Requirement&, const Requirement&) = default;
  };
  struct Quorum {
    Requirement others;  // how many of them make W
    bool own = true;     // this node's copy counts, too
  };
  struct Group {
    boost::container::small_vector<Peer, 4> peers;  // all that are sent changes
    boost::container::small_vector<Quorum, 2> quorums;

    // Of the first quorum, the own one included.
    unsigned copies_max() const { return quorums.front().others.needed + 1; }
    // A quorum for changes that need only so many copies.
    Requirement lowered(const Quorum& quorum, unsigned copies) const {
      const unsigned less = copies_max() - std::min(copies_max(), copies);
      const unsigned needed = quorum.others.needed;
      return {quorum.others.peers, needed - std::min(needed, less)};
    }
  };

  std::vector<object::NodeId> peers;  // by Peer
  std::vector<bool> down;             // by Peer: not seen as healthy
  std::vector<Group> groups;
  std::vector<uint16_t> group_of_slot;  // kNoGroup: of slots that this node does not hold
  // Of sloppy keys, by slot, while this node leads any of them with stand-ins
  // (ClusterView::stand_ins); kNoGroup: they are as others of the slot.
  std::vector<uint16_t> sloppy_group_of_slot;
  std::shared_ptr<const cluster::ClusterView> view;  // null unless there are such

  uint16_t group_of(const object::Change& change) const {
    if (view == nullptr) [[likely]]
      return group_of_slot[change.slot];
    return group_of_sloppy(change);
  }
  // Of all that changes of the slot may be sent to.
  uint16_t widest_group(uint16_t slot) const {
    const uint16_t sloppy = view == nullptr ? kNoGroup : sloppy_group_of_slot[slot];
    return sloppy == kNoGroup ? group_of_slot[slot] : sloppy;
  }

  // W is the cluster's.
  static std::shared_ptr<const ReplicaMap> of(std::shared_ptr<const cluster::ClusterView> view);

 private:
  uint16_t group_of_sloppy(const object::Change& change) const;
};

}  // namespace quorate::coordinator
