// KnownEpochs lets a node notice that it has started from an older copy of its directory
// (docs/internals/consensus.md, "Restored directories").
//
// A member takes a random epoch at each start, and its directory lists all that it has had. A node
// that opens a connection presents the last epoch in which it has seen the other one. Thread: any,
// since the object is immutable once it is shared.
#pragma once

#include <cstdint>
#include <map>
#include <set>

#include "quorate/object/dot.h"

namespace quorate::cluster {

struct KnownEpochs {
  std::set<uint32_t> own;
  std::map<object::NodeId, uint32_t> last_seen;

  // Returns 0 for a node that was never seen.
  uint32_t last_seen_of(const object::NodeId& node) const {
    const auto at = last_seen.find(node);
    return at == last_seen.end() ? 0 : at->second;
  }
  // Whether a member that presents this epoch knows a start that this node has forgotten.
  bool has_forgotten(uint32_t presented) const {
    return presented != 0 && !own.contains(presented);
  }
};

}  // namespace quorate::cluster
