// The pieces of DYN.RESTORE have no prepare phase, because the value may be larger than memory.
// This function makes sure that a key which has only some of them is removed after a failure
// (docs/internals/distributed-transactions.md, "Large values").
//
// A record with storage::RecordRole::spill_owner names a hidden *marker key* and the restored key.
// It locks the restored key at every replica. The marker key is written atomically with the first
// piece and removed with the last, and SpillApplier::abandon() removes both keys if it finds it.
// The record alone cannot show that the value is partial, because an election may bring an erased
// record back.
//
// Thread: the shard's.
#pragma once

#include <cstdint>

#include "quorate/dispatch/routing/batch_run.h"
#include "quorate/engine/shard_env.h"

namespace quorate::redis {

// Records whether the key that `run` restores is still incomplete, so that recovery can remove it.
// Call it right after `run` has written a piece of the key or removed the key, so that both
// replicate together. REQUIRES: the transaction has locked the key, and the shard has a
// ShardCluster.
void track_partial_value(ShardEnv& env, BatchRun& run, uint64_t transaction_id);

}  // namespace quorate::redis
