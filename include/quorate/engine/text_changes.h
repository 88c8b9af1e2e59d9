// Changes the texts that all nodes of a cluster share, on this node and without a majority.
// Commands use commit_texts() (routing/shared_definitions.h) instead.
//
// Thread: the shard's.
#pragma once

#include <functional>

#include "quorate/cluster/shared_texts.h"
#include "quorate/runtime/error.h"

namespace quorate::redis {

class ShardEnv;

// Computes the changes from the current texts. It runs on the control thread. An error is the text
// after "ERR ".
using TextChange =
    std::function<runtime::Result<cluster::SharedTexts>(const cluster::SharedTexts& now)>;
using TextsChanged =
    std::move_only_function<void(const runtime::Result<cluster::SharedTexts>& changes)>;
// Calls `changed` when all shards of this node have the changes. Other nodes get them by gossip.
void change_texts_here(ShardEnv& env, cluster::TextKind kind, TextChange change,
                       TextsChanged changed);

}  // namespace quorate::redis
