// The handlers of CLIENT PAUSE and CLIENT UNPAUSE, which apply to all nodes if
// acts_as_one_server(). Thread: the shard's.
#pragma once

#include "quorate/engine/command_context.h"

namespace quorate::redis {

// It replies OK when no write is in flight on any node, and the streams to Redis replicas have all
// acknowledged writes. Inside a transaction it waits for neither, because they may need its locks.
void client_pause_command(CommandContext& context);
void client_unpause_command(CommandContext& context);

}  // namespace quorate::redis
