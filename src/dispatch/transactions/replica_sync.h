// These functions make the replicas of some groups sync their journals between the phases of a
// commit (docs/internals/distributed-transactions.md, "Power cuts"). After a power cut each group
// rolls back by itself, so a phase must be durable before another group acts on it.
//
// Thread: the shard's.
#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "quorate/runtime/async.h"

#include "dispatch/transactions/intent_commit.h"

namespace quorate::redis {

// Whether commits may need these syncs, and all members can do them.
bool may_need_syncs(ShardEngine& engine);
// Returns the first of the slots in each group.
std::vector<uint16_t> one_slot_per_group(ShardEngine& engine, std::span<const uint16_t> slots);

enum class SyncedBy : uint8_t {
  // In each slot, a majority has synced the commit's record there.
  majority_with_record,
  // Every replica that responds has synced what it had. The caller's changes have committed.
  all_replicas,
};
// It never fails. If the replica that has acknowledged a record is gone, it ends once the others
// have responded, which include the leader.
runtime::Async<void> sync_replicas(ShardEngine& engine, storage::CommitId commit,
                                   std::vector<uint16_t> slots, SyncedBy wanted);
// The replica's side. The verdict is `done` if the synced journal has the record.
runtime::Async<CommitVerdict> sync_own_journal(ShardEngine& engine, CommitRequest request);

}  // namespace quorate::redis
