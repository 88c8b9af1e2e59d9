// Probes name the rare branches of the consensus protocol. The simulator fails if its histories
// never reach one of them (docs/internals/testing.md), as FoundationDB's does with CODE_PROBE.
//
// Thread: any.
#pragma once

#include <atomic>
#include <cstdint>
#include <utility>

namespace quorate::runtime {

enum class Probe : uint8_t {
  tail_adopted,               // A winner copies the uncommitted keys of another voter.
  tail_staged,                // A replica applies the staged keys of an adopted tail.
  tail_discarded,             // A replica replaces its uncommitted keys.
  group_closed,               // An election closes a group that a move replaces.
  closed_tail_discarded,      // A group's first winner discards its tail of a closed group.
  absent_voter_awaited,       // Only an absent voter may have some committed turns.
  rollback_of_all,            // All voters have lost power, and take part in the rollback.
  rollback_without_a_voter,   // A majority rolls back after it has waited for the others.
  rollback_to_another_voter,  // The winner of a rollback does not have the longest whole state.
  diverged_slots_dropped,     // A replica had turns that a rollback has given up.
  damaged_slots_dropped,      // A replica fetches everything again after damage to its journal.
  promises_relearned,         // A damaged replica has polled the other voters.
  recovered_by_catch_up,      // A recovering replica is intact again.
  stalled_disk_deposed,       // Other nodes take over from one whose disk hangs.
  count,
};

// A bit for each probe that this process has reached.
inline std::atomic<uint64_t> reached_probes{0};

inline void reach(Probe probe) {
  reached_probes.fetch_or(uint64_t{1} << std::to_underlying(probe), std::memory_order_relaxed);
}

}  // namespace quorate::runtime
