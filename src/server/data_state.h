// The data state is a fingerprint of all that a lone node would write to a dump. It changes with
// every write, and survives restarts and changes of the number of threads. A node compares two
// states to learn whether it has changed anything since it loaded or wrote a file.
//
// It is the sum of a hash of each slot clock and a hash of the definitions in the member list, so
// no write has to maintain it. A member of a cluster has only a part of the clocks, so its state is
// 0, which means unknown.
#pragma once

#include <cstdint>
#include <memory>
#include <vector>

#include "quorate/cluster/member_list.h"
#include "quorate/runtime/async.h"
#include "quorate/runtime/loop.h"

#include "server/shard_thread.h"

namespace quorate::server {

// REQUIRES: the shards' threads do not run.
uint64_t data_state(const ShardThreads& shards, const cluster::MemberList& members);
// Returns a state that is not newer than the data of any later snapshot. Thread: the control
// thread. REQUIRES: the shards' threads run, and the arguments outlive the coroutine.
runtime::Async<uint64_t> collect_data_state(runtime::Loop& control, const ShardThreads& shards,
                                            const cluster::MemberList& members);

}  // namespace quorate::server
