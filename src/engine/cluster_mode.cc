#include "quorate/engine/cluster_mode.h"

#include "quorate/cluster/shared_texts.h"
#include "quorate/engine/shard_env.h"

namespace quorate::redis {

// The version makes it outlast the restart of a node that is alone again.
const cluster::Setting& standalone_mark() {
  static const cluster::Setting kMark = [] {
    const std::string never = std::string(cluster::kDirectiveValuePrefix) + "never";
    cluster::Setting mark =
        text_settings({}, cluster::TextKind::directive, {{"cluster-enabled", never}}).front();
    mark.version = cluster::kClusterTextVersion;
    return mark;
  }();
  return kMark;
}

bool is_in_cluster_mode(ShardEnv& env) {
  if (env.control().info().cluster_enabled) return true;
  return env.is_cluster() &&
         env.cluster().view().definitions().setting(standalone_mark().name) == nullptr;
}

}  // namespace quorate::redis
