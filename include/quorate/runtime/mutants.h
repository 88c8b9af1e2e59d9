// Mutants: faults put into the code on purpose, to see that the tests catch them
// (docs/internals/testing.md).
//
// mutant(x) is constant false in the build that users run. In others a test may select one, and a
// place that asks it does what a plausible mistake would do. Thread: select before any thread
// starts.
#pragma once

#include <cstdint>

namespace quorate::runtime {

enum class Mutant : uint8_t {
  none,
  reply_before_journal,  // replies do not wait for the journal
  checkpoint_ahead,      // rows are committed before the journal that led to them is synced
  dirty_entry_demoted,   // an entry leaves memory although its row is older
  torn_tail_accepted,    // a batch of the journal is believed without its checksum
  epoch_kept,            // dots go on after a stop that was not clean
  clock_without_rows,    // a slot's saved clock covers changes that its saved rows lack
  rows_ahead_trusted,    // what a record replaced is believed of rows that may be newer
  shared_row_unread,     // hashes collide, and a key is put beside others without their row
  // Of large collections.
  split_segment_emptied,       // the rest of a segment that is being split loses its saved elements
  segments_compared_by_count,  // a segment with as many elements as were saved is taken for clean
  segment_cold_before_commit,  // a segment leaves memory before its row is on disk
  old_ranges_replayed,         // recovery merges a range that the saved clock has passed
  ranges_replayed_as_new,      // recovery leaves out of a range what the saved key has seen
  // Of clusters.
  write_back_removed,     // a read answers although another replica lacks what it found
  reply_before_copies,    // replies do not wait for other replicas
  blind_coordinator,      // a coordinator takes every slot for settled
  promises_unasked,       // copies count although another node may have changed the slot
  lease_for_ever,         // a coordinator reads by itself although its leases have ended
  copied_when_given_up,   // a write that ran out of time is answered as if it had its copies
  operation_untried,      // what an operation does on one node stays, whatever becomes of the rest
  member_counts_epochs,   // a member chooses its epoch as a lone node does
  stale_keys_kept,        // a replica adopts a clock, and keeps keys that the source has removed
  late_changes_ignored,   // a key with an equal digest is left out although it changes afterwards
  digests_despite_ahead,  // digests are compared although a key has seen ahead of its slot clock
  ranges_not_repeated,    // a transfer ends although a range has changed after it was compared
  ranges_not_remembered,  // a key forgets the context of the replica that it was transferred from
  commit_records_lost,    // recovery forgets the transactions that were committed and not completed
  unsettled_slots_read,   // commands about all keys run on slots that may lack acknowledged keys
  reads_unvalidated,      // MGET and EXISTS do not check that their keys have stayed as they were
  // These break the rules of read leases.
  commit_without_holders,       // a write does not wait for the holders
  pending_key_read,             // a holder returns a change that has not committed
  read_lease_for_ever,          // a holder reads after its lease has expired
  lease_without_clocks,         // a holder does not compare its slot clock with the coordinator's
  grantor_merges_silently,      // a coordinator merges another node's change, and revokes nothing
  holder_merges_silently,       // a holder merges another node's change, and keeps the slot
  grants_forgotten_by_restart,  // a coordinator ignores the leases of its previous incarnation
  quorum_read_outruns_holders,  // a quorum read returns a change that a holder lacks
  transaction_unannounced,      // holders learn of a transaction only from its changes
  slow_holder_kept,             // a holder that delays every commit gets its lease renewed
  // No mistake, but rare luck: what must hold of keys with equal hashes is seen only with many.
  hashes_collide,
};

#ifdef QUORATE_MUTANTS
inline Mutant selected_mutant = Mutant::none;
inline bool mutant(Mutant which) { return selected_mutant == which; }
#else
constexpr bool mutant(Mutant /*which*/) { return false; }
#endif

}  // namespace quorate::runtime
