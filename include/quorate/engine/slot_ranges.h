// These functions compute the slot map that clients get: which members serve which ranges of slots.
//
// Thread: pure functions.
#pragma once

#include <cstdint>
#include <vector>

#include "quorate/cluster/cluster_view.h"

namespace quorate::redis {

using Places = std::vector<cluster::ClusterView::Place>;

struct SlotRange {
  uint16_t first = 0, last = 0;  // inclusive
  Places members;                // the best first; never empty
};

enum class Listed : uint8_t {
  everyone,   // the whole preference list, with dead members last
  reachable,  // without dead members, unless all are dead
  scheduler,  // only the first of them
};

// Returns the ranges in the order of slots; neighbours with the same members are merged. The result
// is empty if no member owns slots.
std::vector<SlotRange> slot_ranges(const cluster::ClusterView& view, Listed listed);

// Whether enough members are healthy for a read quorum and a write quorum.
bool sees_quorum(const cluster::ClusterView& view);
// Whether most members seem dead, so that this node is more likely the one that is unreachable.
bool is_cut_off(const cluster::ClusterView& view);

}  // namespace quorate::redis
