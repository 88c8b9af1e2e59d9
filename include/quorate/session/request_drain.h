// These coroutines wait for the requests that the sessions of a shard have begun so far. Each
// returns false if they have not ended in time. Thread: the shard's.
#pragma once

#include <cstdint>

#include "quorate/runtime/async.h"
#include "quorate/session/session_table.h"

namespace quorate::redis {

inline constexpr uint64_t kWriteDrainUs = 5'000'000;

// Waits for the writes that began before a CLIENT PAUSE, or for the end of that pause.
runtime::Async<bool> drain_writes(ShardEnv& env, SessionTable& sessions);
// Holds back new requests for the keys that a change of the colocation rules moves (PlacementGate),
// and waits for the requests that have already begun. See RuleChanges::Drain.
runtime::Async<bool> drain_for_new_rules(ShardEnv& env, SessionTable& sessions);

}  // namespace quorate::redis
