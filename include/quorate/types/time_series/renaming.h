// Keeps the compaction rules of a time series that RENAME gives another name. Thread: the shard's.
#pragma once

#include "quorate/engine/command_context.h"

namespace quorate::redis::series {

// Tells the linked series the new name, which is the command's second key. Returns false after it
// has asked for a transaction instead (linked_keys.h). Earlier KeyRefs become invalid.
// REQUIRES: the first key is a time series, and the command is about to rename it.
bool announce_new_name(CommandContext& context);

}  // namespace quorate::redis::series
