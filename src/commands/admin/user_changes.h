// How the rules of a user change. Thread: the shard's.
#pragma once

#include <string>

#include "quorate/dispatch/engine/command_context.h"
#include "quorate/dispatch/engine/text_changes.h"

namespace quorate::redis {

// On all nodes that can be reached, then replies OK.
void change_user(CommandContext& context, const std::string& name, TextChange change);

}  // namespace quorate::redis
