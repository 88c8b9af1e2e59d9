// CLUSTER FORGET removes members from the cluster (docs/operating/running-a-cluster.md, "Replace a
// dead node"). Thread: the shard's.
#pragma once

#include "quorate/engine/command_context.h"

namespace quorate::redis {

void cluster_forget_command(CommandContext& context);

}  // namespace quorate::redis
