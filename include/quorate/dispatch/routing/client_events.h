// These functions write log events that name the client which has caused them. Thread: the shard's.
#pragma once

#include <cstdint>
#include <string>

#include "quorate/engine/shard_env.h"

namespace quorate::redis {

// Returns, for example, "the client id=7 addr=… name=… user=…". `client` is null in a script.
std::string sender_text(const ClientState* client);

// Logs the time of a FLUSHALL or FLUSHDB, so that an operator knows to which second a backup must
// be restored. `db` is the selected database's number on disk. `client` is null in a script.
void log_flush(ShardEnv& env, const CommandSpec& spec, uint16_t db, const ClientState* client);

}  // namespace quorate::redis
