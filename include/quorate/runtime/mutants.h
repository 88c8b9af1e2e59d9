// Mutants are deliberate bugs for mutation testing, which checks that the tests catch them
// (docs/internals/testing.md).
//
// mutant(x) is the constant false in the build that users run. In other builds a test may select
// one mutant, and the code that checks for it then makes a plausible mistake. Thread: select the
// mutant before any thread starts.
#pragma once

#include <cstdint>

namespace quorate::runtime {

enum class Mutant : uint8_t {
  none,
  reply_before_journal,  // replies do not wait for the journal
  checkpoint_ahead,      // rows are committed before their journal records are synced
  dirty_entry_demoted,   // an entry leaves memory although its row is out of date
  torn_tail_accepted,    // a journal batch is accepted without verifying its checksum
  epoch_reused,          // the epoch is reused after an unclean stop, so dots repeat
  clock_without_rows,    // a slot's saved clock covers changes that its saved rows lack
  rows_ahead_trusted,    // recovery trusts a record's Before although rows may be newer
  dirty_expiries_saved,  // a slot's saved count of expiries includes those that its rows lack
  new_database_trusted,  // a database that begins during a slot's checkpoint is not marked as ahead
  shared_row_unread,     // hashes collide, and a key is written without reading the shared row
  // These affect large collections.
  split_segment_emptied,       // the rest of a segment that is being split loses its saved elements
  segments_compared_by_count,  // a segment counts as clean if its element count is unchanged
  segment_cold_before_commit,  // a segment leaves memory before its row is on disk
  old_ranges_replayed,         // recovery merges a range that the saved clock has passed
  ranges_replayed_as_new,      // recovery omits from a range what the saved key has seen
  // These affect clusters.
  write_back_removed,         // a read replies without read repair of a stale replica
  reply_before_quorum,        // replies do not wait for other replicas
  all_slots_assumed_settled,  // a leader treats every slot as settled
  lease_never_expires,        // a leader reads locally after its leases have expired
  committed_when_timed_out,   // a write that timed out is acknowledged as if it had a quorum
  transaction_not_prepared,   // a transaction skips prepare, so one node's part stays on abort
  member_counts_epochs,       // a member chooses its epoch as a lone node does
  stale_keys_kept,            // a replica adopts a clock but keeps keys that the source removed
  late_changes_ignored,       // a key with an equal digest is skipped although it changes later
  digests_despite_ahead,      // digests are compared although a key is ahead of its slot clock
  changed_ranges_not_resent,  // a transfer ends although a range has changed after it was compared
  ranges_not_remembered,      // a transferred key does not keep the source's causal context
  unsettled_slots_read,       // commands over all keys run on slots that are not settled
  reads_unvalidated,          // MGET and EXISTS do not check that their keys are unchanged
  // These affect snapshots.
  snapshot_without_copies,      // a key is written before the snapshot has its old value
  snapshot_unvalidated,         // the barrier passes although keys have changed between its rounds
  snapshot_within_transaction,  // the barrier passes while a transaction is being applied
  // These break the rules of read leases.
  commit_without_holders,       // a write does not wait for the holders
  pending_key_read,             // a holder returns a change that has not committed
  read_lease_never_expires,     // a holder reads after its lease has expired
  lease_without_clocks,         // a holder does not compare its slot clock with the leader's
  grantor_merges_silently,      // a leader merges another node's change, and revokes nothing
  holder_merges_silently,       // a holder merges another node's change, and keeps the slot
  quorum_read_outruns_holders,  // a quorum read returns a change that a holder lacks
  slow_holder_kept,             // a holder that delays every commit gets its lease renewed
  // These break the rules of elections.
  no_majority,          // a candidate is elected without a majority
  old_ballot_accepted,  // a replica accepts turns under a lower ballot than it has promised
  gap_accepted,         // a replica accepts a turn although it lacks an uncommitted one before it
  tail_not_recorded,    // a leader does not record the keys of its uncommitted turns
  tail_shared,          // anti-entropy and read repair send changes that have not committed
  tail_not_discarded,   // a replica keeps the changes that an election has not adopted
  tail_never_adopted,   // an election discards a tail that may have committed
  old_tail_adopted,     // an election adopts a tail that an earlier one has discarded
  copy_not_staged,      // a replica copies the keys of an adopted tail one by one
  keyspace_read_unconfirmed,  // KEYS and SCAN reply without a lease, or before a commit
  receipt_not_recorded,       // a write that has taken effect is sent again after a failover
  receipt_term_ignored,  // a batch runs in another term than the one that its sender asks about
  // These break the rules for power loss and disks, or decide without a term.
  sent_before_sync,        // under `appendfsync always` a leader sends a turn before its sync
  power_loss_unnoticed,    // a replica that has lost power takes itself for intact
  divergence_kept,         // a replica keeps the turns that a rollback has given up
  stall_ignored,           // a leader whose disk hangs stays healthy
  eviction_without_term,   // a node that is cut off evicts keys
  old_definitions_used,    // a node that was away serves before it has the newest users
  kinds_mixed,             // a loose write does not wait for the strict changes of its key
  unproven_voter_counted,  // a voter without a mark counts towards a rollback
  listed_voter_ignored,    // a rollback does not wait for a follower on the in-sync list
  restore_unnoticed,       // a node ignores that a member has seen a later watermark of it
  // These break the rules of configurations and moves.
  configuration_unsynced,          // a node uses a configuration before it has saved it
  configuration_without_majority,  // one acceptor chooses a configuration
  force_implied,                   // CLUSTER FORGET gives a member up without FORCE
  founded_without_seeds,           // a node founds a cluster before it has met its seeds
  move_without_majority,           // a stage ends before a majority of each group has done its part
  generation_ignored,              // a group's ID does not depend on the move that has created it
  group_not_closed,                // a replica takes itself for final without an election
  nothing_inherited,               // a group's first winner does not fetch from a final replica
  closed_tail_kept,                // that winner keeps its tail of a closed group
  slots_dropped_in_handover,       // a replica drops its old slots once their group is closed
  // These break the rules of distributed transactions.
  intent_not_replicated,  // a participant is prepared although only it knows its changes
  intent_ignored,         // a command uses a key that an undecided transaction will change
  read_not_validated,     // a transaction that has only read ends without a lease or a turn
  outcome_kept,           // an outcome stays although an election has discarded its turn
  // These affect linked regions.
  lost_batch_counts_as_delivered,   // a slot stays in sync although its changes were refused
  open_transaction_sent_to_region,  // a lone node sends changes that its recovery could undo
  expiry_ignores_regions,           // a key is removed before it has expired in all regions
  sweep_ignores_regions,            // tombstones are purged before other regions have them
  // This is not a bug. It forces hash collisions, which are otherwise too rare to test.
  hashes_collide,
};

#ifdef QUORATE_MUTANTS
inline Mutant selected_mutant = Mutant::none;
inline bool mutant(Mutant which) { return selected_mutant == which; }
#else
constexpr bool mutant(Mutant /*which*/) { return false; }
#endif

}  // namespace quorate::runtime
