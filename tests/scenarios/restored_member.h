// A history in which members of a cluster of three start from older copies of their directories.
//
// Keys of several types are written, the directories are copied, and the keys are then changed or
// removed until the tombstones are reaped. After the restore clients write again. Every node must
// then show what was acknowledged, also after DYN.REPAIR and after another restart.
#pragma once

#include <cstdint>
#include <string>

namespace quorate::sim {

enum class Restored : uint8_t {
  cold,       // one member, copied after a clean stop
  hot,        // one member, copied while it ran
  crashed,    // the same, and it has crashed and started once since
  all_disks,  // all members, copied at different moments
};

// Returns the first violation; empty if there is none.
std::string restore_members(uint64_t seed, Restored how);

}  // namespace quorate::sim
