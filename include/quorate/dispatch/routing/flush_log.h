// The log names the time and the client of every FLUSHALL and FLUSHDB, so that an operator knows to
// which second a backup must be restored. Thread: the shard's.
#pragma once

#include <cstdint>

#include "quorate/dispatch/engine/shard_engine.h"

namespace quorate::redis {

// `db` is the stored number of the selected database. `client` is null in a script.
void log_flush(ShardEngine& engine, const CommandSpec& spec, uint16_t db,
               const ClientState* client);

}  // namespace quorate::redis
