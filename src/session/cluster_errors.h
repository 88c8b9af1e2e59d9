// The errors with which a cluster says that it cannot serve a request. Such a request may have been
// tried several times and on several nodes, so the session counts the error when it delivers it.
// CommandRunner counts all other errors. Thread: the shard's.
#pragma once

#include <string_view>

#include "quorate/engine/shard_engine.h"
#include "quorate/protocol/resp/error_reply.h"

namespace quorate::redis {

inline void count_cluster_error(ShardEngine& engine, std::string_view reply) {
  if (is_cluster_error(code_in_reply(reply))) [[unlikely]]
    engine.statistics().count_error(reply.substr(1));
}

}  // namespace quorate::redis
