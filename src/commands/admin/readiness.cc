#include "quorate/commands/admin/readiness.h"

#include <algorithm>

#include "quorate/engine/shard_env.h"

namespace quorate::redis {
namespace {

// One slot with a quorum is enough: if only some slots have lost theirs, all nodes must keep
// serving the rest.
bool reaches_a_quorum(const cluster::ClusterView& view) {
  const unsigned needed = std::max(view.quorum().read, view.quorum().write);
  for (uint16_t slot = 0; slot < object::kSlots; ++slot) {
    if (view.healthy_replicas(slot) >= needed) return true;
  }
  return false;
}

}  // namespace

std::string_view readiness_of(ShardEnv& env) {
  const cluster::ClusterView& view = env.cluster().view();
  if (view.yet_to_join()) return "joining";
  if (view.load_interrupted()) return "load_interrupted";
  if (env.availability().loading_locally()) return "loading";
  if (env.availability().awaits_copy()) return "copying";
  if (env.availability().is_obsolete_region()) return "forgotten";
  if (view.seed_conflict()) return "conflict";
  if (view.self() == cluster::ClusterView::kNobody) return "leaving";
  const cluster::ClusterView::Node& self = view.member(view.self());
  if (self.status < cluster::MemberStatus::normal) return "joining";
  if (self.status > cluster::MemberStatus::normal) return "leaving";
  // Other nodes serve the requests that a node with a stalled disk receives.
  if (!view.self_is_alive() && !view.notes().has_stalled_disk) return liveness_text(self.liveness);
  if (!reaches_a_quorum(view)) return "cut_off";
  return env.clustered() && !env.shard_cluster()->has_joined() ? "joining" : kReady;
}

}  // namespace quorate::redis
