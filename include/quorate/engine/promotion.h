// Protects the writes that a cluster has taken since its promotion from a Redis Sentinel.
//
// A Sentinel remembers every replica of its master, and sends REPLICAOF to one that reports itself
// as a master. Obeying that would replace all keys by those of the old master. An operator's
// REPLICAOF is always obeyed. Thread: the shard's. Source: Redis 7.2 sentinel.c.
#pragma once

#include <string_view>

#include "quorate/engine/client_state.h"
#include "quorate/engine/request.h"

namespace quorate::redis {

class ShardEnv;

// Starts to record in the cluster's settings that there was a write after the promotion
// (cluster::Promotion). It retries until that is saved.
void record_first_write(ShardEnv& env);

// Whether this is a Sentinel's REPLICAOF that names a master.
bool is_demotion_by_sentinel(const ClientState& client, const CommandSpec& spec, Args args);
// Logs that such a request is refused, and returns the error for it.
std::string_view refuse_demotion(const ClientState& sentinel);

}  // namespace quorate::redis
