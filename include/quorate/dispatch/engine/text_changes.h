// How the texts change that all nodes of a cluster share: users and libraries of functions.
//
// Thread: the shard's.
#pragma once

#include <functional>

#include "quorate/cluster/shared_texts.h"
#include "quorate/runtime/error.h"

namespace quorate::redis {

class ShardEngine;

// Makes changes of the texts that all nodes share, from those there are, on the control thread. An
// error is the text behind "ERR ".
using TextChange =
    std::function<runtime::Result<cluster::SharedTexts>(const cluster::SharedTexts& now)>;
using TextsChanged =
    std::move_only_function<void(const runtime::Result<cluster::SharedTexts>& changes)>;
// Calls `changed` when all shards of this node have them; others hear of them by gossip.
void change_texts_here(ShardEngine& engine, cluster::TextKind kind, TextChange change,
                       TextsChanged changed);

}  // namespace quorate::redis
