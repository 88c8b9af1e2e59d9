// Watermarks let a node notice that it has started from an older copy of its directory
// (docs/internals/consensus.md, "Restored directories").
//
// A member's watermark is the random epoch of its start, followed by a counter that it syncs to its
// directory now and then. A node that opens a connection presents the last watermark that it has
// seen of the other one. Thread: any, since the object is immutable once it is shared.
#pragma once

#include <cstdint>
#include <map>

#include "quorate/object/dot.h"

namespace quorate::cluster {

struct Watermarks {
  std::map<uint32_t, uint32_t> own;  // the highest counter of each epoch
  std::map<object::NodeId, uint64_t> last_seen;

  static uint64_t of(uint32_t epoch, uint32_t counter) { return uint64_t{epoch} << 32 | counter; }
  static uint32_t epoch_of(uint64_t watermark) { return static_cast<uint32_t>(watermark >> 32); }

  // Returns 0 for a node that was never seen.
  uint64_t last_seen_of(const object::NodeId& node) const {
    const auto at = last_seen.find(node);
    return at == last_seen.end() ? 0 : at->second;
  }
  // Whether a member that presents this watermark has seen a state that this node has forgotten.
  bool has_forgotten(uint64_t presented) const {
    const auto at = own.find(epoch_of(presented));
    return presented != 0 && (at == own.end() || of(at->first, at->second) < presented);
  }
};

}  // namespace quorate::cluster
