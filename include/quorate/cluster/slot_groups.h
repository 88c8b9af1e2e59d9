// SlotGroups divides the slots into groups, each of which elects its own leader
// (docs/internals/elections.md, "Groups").
//
// A group has the slots with the same replicas and the same first replica, or all slots if the
// cluster has one leader. Its ID is a hash of its slots, its replicas and the configuration's
// generation, so each move replaces all groups. Thread: any, since the object is immutable.
#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "quorate/cluster/ring.h"
#include "quorate/object/slot_set.h"

namespace quorate::cluster {

using GroupId = uint64_t;

class SlotGroups {
 public:
  struct Group {
    GroupId id = 0;
    // The preference list of this slot is the order of succession for the whole group.
    uint16_t first_slot = 0;
  };

  SlotGroups(const Ring& ring, bool has_one_leader, uint64_t generation);

  std::span<const Group> all() const { return groups_; }
  const Group& of(uint16_t slot) const { return groups_[index_of_slot_[slot]]; }
  // Returns null if there is no such group.
  const Group* find(GroupId id) const;
  // Returns those slots of the group that belong to shard number `shard` of `shards`.
  object::SlotSet slots(GroupId id, unsigned shard, unsigned shards) const;
  // A hash of all groups.
  uint64_t digest() const { return digest_; }

 private:
  std::vector<Group> groups_;
  std::vector<uint16_t> index_of_slot_;
  uint64_t digest_ = 0;
};

}  // namespace quorate::cluster
