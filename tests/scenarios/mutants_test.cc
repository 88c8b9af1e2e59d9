// Each mutant must make some seeded history fail, and none may fail without a mutant.
//
// A mutant runs in a process of its own. It is caught only if a history's check or an assertion
// fails there. A crash or a sanitizer's report does not show that the tests can see the bug.
#include "quorate/runtime/mutants.h"

#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <gtest/gtest-spi.h>
#include <gtest/gtest.h>
#include <spdlog/spdlog.h>
#include <string>
#include <unistd.h>

#include "quorate/runtime/assert.h"

#include "history/linearizability.h"
#include "redis/reply_text.h"
#include "scenarios/cluster_history.h"
#include "scenarios/deposed_leader.h"
#include "scenarios/dump_after_join.h"
#include "scenarios/failover_history.h"
#include "scenarios/interrupted_commit.h"
#include "scenarios/key_group_history.h"
#include "scenarios/leader_loss.h"
#include "scenarios/lease_histories.h"
#include "scenarios/missed_turn.h"
#include "scenarios/power_loss_history.h"
#include "scenarios/restored_member.h"
#include "scenarios/rival_leaders.h"
#include "scenarios/search_history.h"
#include "scenarios/segment_history.h"
#include "scenarios/snapshot_history.h"
#include "scenarios/whole_operations.h"
#include "simulator/seeds.h"

namespace quorate::sim {
namespace {

#ifdef QUORATE_MUTANTS

using runtime::Mutant;

constexpr uint64_t kSeedsWithMutant = 400;
constexpr int kCaught = 42;

// Ends with kCaught as soon as a history fails.
[[noreturn]] void run_histories(Mutant mutant, Seeds seeds) {
  runtime::selected_mutant = mutant;
  spdlog::set_level(spdlog::level::off);
  for (uint64_t seed = seeds.first; seed < seeds.first + seeds.count; ++seed) {
    PowerLossHistory history(seed);
    const std::string violation = history.run();
    if (violation.empty()) continue;
    std::fprintf(stderr, "seed %llu: %s\n", static_cast<unsigned long long>(seed),
                 violation.c_str());
    ::_exit(kCaught);
  }
  ::_exit(0);
}

[[noreturn]] void run_cluster_histories(Mutant mutant, Seeds seeds) {
  runtime::selected_mutant = mutant;
  spdlog::set_level(spdlog::level::off);
  for (uint64_t seed = seeds.first; seed < seeds.first + seeds.count; ++seed) {
    // Of many keys, one that nobody writes again for a while tells what is missing.
    ClusterHistory history(seed, {.keys = seed % 2 == 0 ? 40U : 3U,
                                  .link_delay = {0, 20'000},
                                  .pauses = true,
                                  .crashes = true,
                                  .partitions = seed % 2 == 0});
    history.run();
    const history::Report report = history::check_linearizability(history.history());
    if (report.linearizable()) continue;
    std::fprintf(stderr, "seed %llu: %s\n", static_cast<unsigned long long>(seed),
                 report.text().c_str());
    ::_exit(kCaught);
  }
  ::_exit(0);
}

// The same of a cluster whose nodes crash and come back, and lose sight of each other.
// A write that only one replica has: once it was read there, everybody must read it. What else
// would bring it everywhere is off.
[[noreturn]] void read_what_one_replica_has(Mutant mutant, Seeds seeds) {
  runtime::selected_mutant = mutant;
  spdlog::set_level(spdlog::level::off);
  for (uint64_t seed = seeds.first; seed < seeds.first + seeds.count; ++seed) {
    SimCluster cluster(seed, 5, {5, 3, 3});
    cluster.options().settles = false;
    cluster.options().replicator.unacknowledged_bytes_max = 1;
    cluster.options().replicator.catch_up_us = 3'600'000'000;
    cluster.start();
    const auto wait = [&] { cluster.world().run_for(3'000'000); };
    wait();
    const auto one = static_cast<unsigned>(seed % 5);
    std::vector<unsigned> others;
    for (unsigned i = 0; i < 5; ++i) {
      if (i != one) others.push_back(i);
    }
    cluster.part({one}, others);
    wait();
    auto& shard = cluster.node(one).shards()[0];
    shard.loop->post([&store = *shard.store] {
      const auto key = object::Key::of("key", 0, store.shape().hash_seed);
      store.put(key, store.find(key), {storage::Form::raw, 0, "new"});
    });
    wait();
    cluster.heal();
    wait();
    const std::string read = cluster.run(one, {"GET", "key"});
    cluster.part({one}, others);
    wait();
    for (const unsigned other : others) {
      if (cluster.run(other, {"GET", "key"}) != read) {
        std::fprintf(stderr, "seed %llu\n", static_cast<unsigned long long>(seed));
        ::_exit(kCaught);
      }
    }
  }
  ::_exit(0);
}

// A leader that has just lost sight of all other replicas is asked to write.
[[noreturn]] void write_without_others(Mutant mutant, Seeds seeds) {
  runtime::selected_mutant = mutant;
  spdlog::set_level(spdlog::level::off);
  for (uint64_t seed = seeds.first; seed < seeds.first + seeds.count; ++seed) {
    SimCluster cluster(seed, 3);
    cluster.start();
    cluster.world().run_for(3'000'000);
    int key = 0;
    const auto& view = *cluster.node(0).shards()[0].cluster->view();
    while (!view.self_leads(cluster.slot_of(key_of(key)))) ++key;
    cluster.part({0}, {1, 2});
    if (cluster.run(0, {"SET", key_of(key), "v"}) == redis::kOk) {
      std::fprintf(stderr, "seed %llu\n", static_cast<unsigned long long>(seed));
      ::_exit(kCaught);
    }
  }
  ::_exit(0);
}

// Two nodes lead a key at once.
[[noreturn]] void change_by_rivals(Mutant mutant, Seeds seeds) {
  runtime::selected_mutant = mutant;
  spdlog::set_level(spdlog::level::off);
  for (uint64_t seed = seeds.first; seed < seeds.first + seeds.count; ++seed) {
    if (let_rivals_change(seed).by_both != 0) {
      std::fprintf(stderr, "seed %llu\n", static_cast<unsigned long long>(seed));
      ::_exit(kCaught);
    }
  }
  ::_exit(0);
}

// Runs a history, which returns what it found violated, with each seed.
template <std::string (*History)(uint64_t seed)>
[[noreturn]] void run_each(Mutant mutant, Seeds seeds) {
  runtime::selected_mutant = mutant;
  spdlog::set_level(spdlog::level::off);
  for (uint64_t seed = seeds.first; seed < seeds.first + seeds.count; ++seed) {
    const std::string violation = History(seed);
    if (violation.empty()) continue;
    std::fprintf(stderr, "seed %llu: %s\n", static_cast<unsigned long long>(seed),
                 violation.c_str());
    ::_exit(kCaught);
  }
  ::_exit(0);
}

std::string restore_a_member(uint64_t seed) {
  return restore_members(seed, seed % 2 == 0 ? Restored::crashed : Restored::cold);
}
std::string use_key_groups(uint64_t seed) { return KeyGroupHistory(seed, {}).run(); }
std::string crash_one_node(uint64_t seed) { return WholeOperations(seed).run(); }

using RunHistories = void (*)(Mutant, Seeds);

bool exited_as_caught_or_aborted(int status) {
  return testing::ExitedWithCode(kCaught)(status) || testing::KilledBySignal(SIGABRT)(status);
}

// The search begins at the seed `first`, which caught the mutant when the test was last changed.
void expect_caught(Mutant mutant, RunHistories run, uint64_t first) {
  // A failed check prints its seed. An abort counts only with the message of an assertion.
  EXPECT_EXIT(run(mutant, {first, kSeedsWithMutant}), exited_as_caught_or_aborted,
              "(^|\n)seed [0-9]+|: assertion failed: |: Assertion `");
}

void expect_nothing(Mutant mutant, RunHistories run, uint64_t usual_seeds) {
  EXPECT_EXIT(run(mutant, Seeds::from_environment(usual_seeds)), testing::ExitedWithCode(0), "");
}

TEST(Mutants, AFailedAssertionCountsAsCaught) {
  expect_caught(
      Mutant::none,
      [](Mutant, Seeds seeds) {
        spdlog::set_level(spdlog::level::off);
        QUORATE_ASSERT(seeds.count == 0);
      },
      1);
}

TEST(Mutants, ACrashDoesNotCountAsCaught) {
  const RunHistories crashes[] = {[](Mutant, Seeds) { std::raise(SIGKILL); },
                                  [](Mutant, Seeds) { std::abort(); },
                                  [](Mutant, Seeds) { ::_exit(1); }};
  for (const RunHistories crash : crashes) {
    EXPECT_NONFATAL_FAILURE(expect_caught(Mutant::none, crash, 1), "died but not with expected");
  }
}

// Few: other tests run the same histories with many seeds.
TEST(Mutants, NoneFailsNothing) { expect_nothing(Mutant::none, run_histories, 20); }
TEST(Mutants, NoneFailsNoCluster) { expect_nothing(Mutant::none, run_cluster_histories, 3); }
TEST(Mutants, NoneMissesWhatWasRead) { expect_nothing(Mutant::none, read_what_one_replica_has, 4); }
TEST(Mutants, NoneTakesAWriteWithoutOthers) {
  expect_nothing(Mutant::none, write_without_others, 4);
}
TEST(Mutants, NoneLetsRivalsBothChangeAKey) { expect_nothing(Mutant::none, change_by_rivals, 4); }
TEST(Mutants, CollidingHashesFailNothing) {
  expect_nothing(Mutant::hashes_collide, run_histories, 60);
}

TEST(Mutants, RemovedWriteBackIsCaught) {
  expect_caught(Mutant::write_back_removed, read_what_one_replica_has, 1);
}
TEST(Mutants, ReplyBeforeCopiesIsCaught) {
  expect_caught(Mutant::reply_before_quorum, write_without_others, 1);
}
TEST(Mutants, BlindLeaderIsCaught) {
  expect_caught(Mutant::all_slots_assumed_settled, change_by_rivals, 1);
}
TEST(Mutants, UntriedOperationsAreCaught) {
  expect_caught(Mutant::transaction_not_prepared, run_each<crash_one_node>, 1);
}
TEST(Mutants, UnvalidatedReadsAreCaught) {
  expect_caught(Mutant::reads_unvalidated, run_each<use_key_groups>, 1);
}
TEST(Mutants, DumpOfUnsettledSlotsIsCaught) {
  expect_caught(Mutant::unsettled_slots_read, run_each<dump_after_join>, 1);
}
TEST(Mutants, SearchOfUnsettledSlotsIsCaught) {
  expect_caught(Mutant::unsettled_slots_read, run_each<search_under_faults>, 1);
}
TEST(Mutants, SearchAtALaggingLeaseHolderIsCaught) {
  expect_caught(Mutant::commit_without_holders, run_each<search_at_a_distant_holder>, 1);
}
TEST(Mutants, SnapshotWithoutCopyOnWriteIsCaught) {
  expect_caught(Mutant::snapshot_without_copies, run_each<dump_under_load>, 1);
}
TEST(Mutants, UnvalidatedSnapshotIsCaught) {
  expect_caught(Mutant::snapshot_unvalidated, run_each<dump_under_load>, 1);
}
TEST(Mutants, SnapshotWithinATransactionIsCaught) {
  expect_caught(Mutant::snapshot_within_transaction, run_each<dump_under_load>, 1);
}
TEST(Mutants, ReadsAfterTheLeaseAreCaught) {
  expect_caught(Mutant::lease_never_expires, run_each<read_while_cut_off>, 1);
}
TEST(Mutants, GivenUpWriteAnsweredAsCopiedIsCaught) {
  expect_caught(Mutant::committed_when_timed_out, write_without_others, 1);
}
TEST(Mutants, ReplyBeforeJournalIsCaught) {
  expect_caught(Mutant::reply_before_journal, run_histories, 2);
}
TEST(Mutants, CheckpointAheadOfTheJournalIsCaught) {
  expect_caught(Mutant::checkpoint_ahead, run_histories, 2);
}
TEST(Mutants, DemotedDirtyEntryIsCaught) {
  expect_caught(Mutant::dirty_entry_demoted, run_histories, 9);
}
TEST(Mutants, EmptiedRestOfASplitSegmentIsCaught) {
  expect_caught(Mutant::split_segment_emptied, run_each<cut_power_between_segments>, 3);
}
TEST(Mutants, SegmentsComparedByCountAreCaught) {
  expect_caught(Mutant::segments_compared_by_count, run_each<cut_power_between_segments>, 1);
}
TEST(Mutants, ColdSegmentWithoutARowIsCaught) {
  expect_caught(Mutant::segment_cold_before_commit, run_each<cut_power_between_segments>, 30);
}
TEST(Mutants, AcceptedTornTailIsCaught) {
  expect_caught(Mutant::torn_tail_accepted, run_histories, 14);
}
TEST(Mutants, EpochKeptAfterUncleanStopIsCaught) {
  expect_caught(Mutant::epoch_reused, run_histories, 8);
}
TEST(Mutants, CountedEpochsOfARestoredMemberAreCaught) {
  expect_caught(Mutant::member_counts_epochs, run_each<restore_a_member>, 3);
}
TEST(Mutants, StaleKeysOfARestoredMemberAreCaught) {
  expect_caught(Mutant::stale_keys_kept, run_each<restore_a_member>, 1);
}
TEST(Mutants, ClockSavedWithoutItsRowsIsCaught) {
  expect_caught(Mutant::clock_without_rows, run_histories, 27);
}
TEST(Mutants, TrustInRowsAheadIsCaught) {
  expect_caught(Mutant::rows_ahead_trusted, run_histories, 27);
}
TEST(Mutants, UnreadSharedRowIsCaught) {
  expect_caught(Mutant::shared_row_unread, run_histories, 4);
}

TEST(LeaseMutants, CommitWithoutHoldersIsCaught) {
  expect_caught(Mutant::commit_without_holders, run_each<write_past_a_distant_holder>, 1);
}
TEST(LeaseMutants, ReadOfAPendingKeyIsCaught) {
  expect_caught(Mutant::pending_key_read, run_each<write_past_a_distant_holder>, 1);
}
TEST(LeaseMutants, ReadAfterTheReadLeaseIsCaught) {
  expect_caught(Mutant::read_lease_never_expires, run_each<cut_off_a_holder>, 1);
}
TEST(LeaseMutants, LeaseWithoutComparingClocksIsCaught) {
  expect_caught(Mutant::lease_without_clocks, run_each<lease_to_a_stale_replica>, 1);
}
TEST(LeaseMutants, SilentMergeAtTheLeaderIsCaught) {
  expect_caught(Mutant::grantor_merges_silently, run_each<repair_only_the_leader>, 1);
}
TEST(LeaseMutants, SilentMergeAtAHolderIsCaught) {
  expect_caught(Mutant::holder_merges_silently, run_each<repair_only_the_holder>, 1);
}
TEST(LeaseMutants, QuorumReadAheadOfHoldersIsCaught) {
  expect_caught(Mutant::quorum_read_outruns_holders, run_each<read_a_quorum_past_a_distant_holder>,
                1);
}
TEST(LeaseMutants, RenewalOfASlowHolderIsCaught) {
  expect_caught(Mutant::slow_holder_kept, run_each<slow_down_a_holder>, 1);
}

std::string fail_over(uint64_t seed) { return FailoverHistory(seed, {}).run(); }
std::string fail_over_among_five(uint64_t seed) {
  return FailoverHistory(seed, {.nodes = 5, .quorum = {5, 3, 3}}).run();
}

std::string lose_the_leader(uint64_t seed) { return LeaderLoss(seed, {}).run(); }

TEST(ElectionMutants, WinnerWithoutAMajorityIsCaught) {
  expect_caught(Mutant::no_majority, run_each<fail_over>, 7);
}
TEST(ElectionMutants, TurnOfAnOldBallotIsCaught) {
  expect_caught(Mutant::old_ballot_accepted, run_each<fail_over>, 8);
}
TEST(ElectionMutants, NoneLeavesAGap) { expect_nothing(Mutant::none, run_each<miss_a_turn>, 16); }
TEST(ElectionMutants, AcceptedGapIsCaught) {
  expect_caught(Mutant::gap_accepted, run_each<miss_a_turn>, 1);
}
TEST(ElectionMutants, UnrecordedTailIsCaught) {
  expect_caught(Mutant::tail_not_recorded, run_each<fail_over>, 2);
}
TEST(ElectionMutants, SharedTailIsCaught) {
  expect_caught(Mutant::tail_shared, run_each<fail_over>, 2);
}
TEST(ElectionMutants, KeptTailIsCaught) {
  expect_caught(Mutant::tail_not_discarded, run_each<fail_over>, 8);
}
TEST(ElectionMutants, DiscardedTailOfTheLatestTermIsCaught) {
  expect_caught(Mutant::tail_never_adopted, run_each<fail_over_among_five>, 10);
}
TEST(ElectionMutants, AdoptedTailOfAnEarlierTermIsCaught) {
  expect_caught(Mutant::old_tail_adopted, run_each<fail_over>, 13);
}
TEST(ElectionMutants, BatchOfAnEarlierTermIsCaught) {
  expect_caught(Mutant::receipt_term_ignored, run_each<delay_a_batch_into_the_next_term>, 7);
}
TEST(ElectionMutants, MissingReceiptIsCaught) {
  expect_caught(Mutant::receipt_not_recorded, run_each<lose_the_leader>, 1);
}
TEST(ElectionMutants, UnconfirmedKeyspaceReadIsCaught) {
  expect_caught(Mutant::keyspace_read_unconfirmed, run_each<list_keys_at_a_deposed_leader>, 1);
}

std::string cut_all_power(uint64_t seed) {
  return FailoverHistory(seed, {.duration_us = 30 * kSecond,
                                .disks = FailoverOptions::Disks::blackouts,
                                .policy = storage::SyncPolicy::everysec})
      .run();
}

TEST(DiskMutants, TurnThatIsSentBeforeItsSyncIsCaught) {
  expect_caught(Mutant::sent_before_sync, run_each<write_while_the_sync_hangs>, 1);
}
TEST(DiskMutants, UnnoticedPowerLossIsCaught) {
  expect_caught(Mutant::power_loss_unnoticed, run_each<cut_all_power>, 2);
}
TEST(DiskMutants, KeptDivergenceIsCaught) {
  expect_caught(Mutant::divergence_kept, run_each<cut_all_power>, 2);
}
TEST(DiskMutants, IgnoredStallIsCaught) {
  expect_caught(Mutant::stall_ignored, run_each<hang_the_leaders_disk>, 1);
}
TEST(ElectionMutants, EvictionWithoutATermIsCaught) {
  expect_caught(Mutant::eviction_without_term, run_each<evict_while_cut_off>, 1);
}
TEST(ElectionMutants, UnstagedCopyIsCaught) {
  expect_caught(Mutant::copy_not_staged, run_each<lose_the_source_of_a_tail>, 1);
}
TEST(ElectionMutants, UseOfOldDefinitionsIsCaught) {
  expect_caught(Mutant::old_definitions_used, run_each<revoke_while_away>, 6);
}
TEST(ElectionMutants, MixOfStrictAndLooseChangesIsCaught) {
  expect_caught(Mutant::kinds_mixed, run_each<write_loosely_beside_a_transfer>, 2);
}

template <InterruptedCommit::Victim victim, InterruptedCommit::Fault fault>
std::string interrupt_commits(uint64_t seed) {
  return InterruptedCommit(seed, victim, fault).run();
}

TEST(TransactionMutants, IntentOnOneNodeIsCaught) {
  using enum InterruptedCommit::Victim;
  expect_caught(Mutant::intent_not_replicated,
                run_each<interrupt_commits<other_participant, InterruptedCommit::Fault::crash>>, 1);
}
TEST(TransactionMutants, IgnoredIntentIsCaught) {
  expect_caught(Mutant::intent_ignored, run_each<commit_transactions_past_holders>, 1);
}
TEST(TransactionMutants, OutcomeOfADiscardedTurnIsCaught) {
  using enum InterruptedCommit::Victim;
  expect_caught(Mutant::outcome_kept,
                run_each<interrupt_commits<decider, InterruptedCommit::Fault::restart>>, 1);
}
TEST(TransactionMutants, UnvalidatedReadIsCaught) {
  expect_caught(Mutant::read_not_validated, run_each<read_across_a_failover>, 3);
}

#endif

}  // namespace
}  // namespace quorate::sim
