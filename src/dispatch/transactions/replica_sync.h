// These functions make the replicas of some groups fsync their journals between the phases of a
// two-phase commit (docs/internals/distributed-transactions.md, "Power cuts"). After a power cut
// each group loses its unsynced changes independently, so a phase must be on disk before another
// group acts on it. A *record* is a transaction's prepare or commit record.
//
// Thread: the shard's.
#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "quorate/engine/dispatch_env.h"
#include "quorate/runtime/async.h"

#include "dispatch/transactions/intent_commit.h"

namespace quorate::redis {

// Whether a commit across groups must fsync between its phases: the journal is on disk but is not
// synced for every write, and all members support the sync request.
bool may_need_syncs(ShardEnv& env);
// Returns the first of the slots in each group.
std::vector<uint16_t> one_slot_per_group(ShardEnv& env, std::span<const uint16_t> slots);

enum class SyncedBy : uint8_t {
  // For each slot, a majority of its replicas has the transaction's record of that slot on disk.
  majority_with_record,
  // Every replica that responds has its journal on disk. The caller's changes must have committed
  // before.
  all_replicas,
};
// Waits until the slots' replicas have synced their journals as `wanted` says. It never fails: if
// too few confirm the transaction's record, it ends once every replica has responded or timed out.
// The leader, which has the record, is one of those replicas.
runtime::Async<void> sync_replicas(DispatchEnv& env, storage::CommitId commit,
                                   std::vector<uint16_t> slots, SyncedBy wanted);
// Syncs this replica's journal for sync_replicas(). The verdict is `done` if that journal has the
// record.
runtime::Async<CommitVerdict> sync_own_journal(ShardEnv& env, CommitRequest request);

}  // namespace quorate::redis
