// Changes the rules of an ACL user throughout the cluster. Thread: the shard's.
#pragma once

#include <functional>
#include <string>

#include "quorate/dispatch/engine/command_context.h"
#include "quorate/dispatch/engine/text_changes.h"

namespace quorate::redis {

// Applies the change on this node and on all reachable nodes, and then replies OK, or leaves the
// reply to `then` if that is given.
void change_user(CommandContext& context, const std::string& name, TextChange change,
                 std::function<void(Finish)> then = nullptr);

}  // namespace quorate::redis
