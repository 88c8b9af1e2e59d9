// The errors with which a cluster says that it cannot serve a request. Such a request may have been
// tried several times and on several nodes, so the session counts the error when it delivers it.
// CommandRunner counts all other errors. Thread: the shard's.
#pragma once

#include <string_view>

#include "quorate/dispatch/engine/shard_engine.h"

namespace quorate::redis {

inline bool is_cluster_error(std::string_view reply) {
  return reply.starts_with('-') &&
         (reply.starts_with("-NOQUORUM ") || reply.starts_with("-UNCERTAIN ") ||
          reply.starts_with("-TRYAGAIN ") || reply.starts_with("-CLUSTERDOWN "));
}

inline void count_cluster_error(ShardEngine& engine, std::string_view reply) {
  if (is_cluster_error(reply)) [[unlikely]]
    engine.statistics().count_error(reply.substr(1));
}

}  // namespace quorate::redis
