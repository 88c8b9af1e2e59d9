// count_copies_at() asks the leader of some slots how many other replicas have its changes. Thread:
// the origin's.
#pragma once

#include <functional>
#include <optional>

#include "quorate/coordinator/replication/copy_waits.h"
#include "quorate/dispatch/routing/destination.h"
#include "quorate/engine/shard_env.h"

namespace quorate::redis {

// Asks the leader `at` how many other replicas have its changes. `done` is called in a later task,
// with nullopt if that node does not respond.
void count_copies_at(ShardEnv& origin, const Destination& at,
                     const coordinator::CopyWaits::CountRequest& request,
                     std::function<void(std::optional<unsigned> copies)> done);

}  // namespace quorate::redis
