// The part of the CLUSTER commands that the DYN.* commands share.
#pragma once

#include "quorate/engine/command_context.h"

namespace quorate::redis {

// Replies as CLUSTER NODES does, even if the node presents itself as a standalone Redis.
void reply_cluster_nodes(CommandContext& context);

}  // namespace quorate::redis
