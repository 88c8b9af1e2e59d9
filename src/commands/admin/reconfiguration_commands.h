// These commands ask the members for a new configuration (docs/operating/running-a-cluster.md).
// Thread: the shard's.
#pragma once

#include <span>
#include <string>

#include "quorate/engine/command_context.h"

namespace quorate::redis {

void cluster_forget_command(CommandContext& context);
// Handles a CONFIG SET that changes `replicas`, `read-quorum` or `write-quorum`. Returns false for
// any other. `changes` are its names and values.
bool changes_quorum(CommandContext& context, std::span<const std::string> changes);

}  // namespace quorate::redis
