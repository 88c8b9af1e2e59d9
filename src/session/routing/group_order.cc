#include "session/routing/group_order.h"

#include <bit>

#include "quorate/engine/shard_env.h"

namespace quorate::redis {
namespace {

// A client counts as a Redis Cluster client once it has used this many different slots, all led by
// this node, without a slot of another node in between. Such a client splits its pipelines among
// the nodes, so it cannot rely on an order across slots. If this node leads half of the slots, any
// other client is mistaken for one with a probability below 2^-48.
constexpr int kSlotsOfClusterClient = 48;

bool has_weaker_quorums(const cluster::ClusterView& view, const Request& request) {
  const cluster::Quorum quorum = request.quorums.in(view.quorum());
  return view.conflict_policies().any_sloppy() || quorum.write < view.quorum().write ||
         quorum.read == 1 || quorum.read + quorum.write <= quorum.replicas;
}

}  // namespace

void GroupOrder::update(ShardEnv& env, const ClientState& client, const Request& request) {
  const cluster::ClusterView& view = *env.shard_cluster()->view();
  is_kept_ = false;
  if (!view.may_discard_writes() || view.groups().all().size() == 1) [[likely]]
    return;
  const uint16_t slot = request.keys[0].slot;
  own_slots_ = view.self_leads(slot) ? own_slots_ | uint64_t{1} << slot % 64 : 0;
  const bool routes_by_slot =
      env.settings().redirects || std::popcount(own_slots_) >= kSlotsOfClusterClient;
  is_kept_ = env.shards() == 1 && !routes_by_slot && !client.is_internal &&
             !client.reads_replicas && !has_weaker_quorums(view, request);
}

}  // namespace quorate::redis
