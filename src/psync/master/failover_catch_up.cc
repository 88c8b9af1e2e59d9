#include "quorate/psync/master/failover_catch_up.h"

#include <algorithm>
#include <utility>

#include "quorate/engine/shard_env.h"
#include "quorate/runtime/join.h"

namespace quorate::redis {

void FailoverCatchUp::check_members() {
  if (!env_.clustered()) return;
  std::vector<object::NodeId> failed;
  for (const cluster::ClusterView::Node& member : env_.shard_cluster()->view()->members()) {
    if (!member.healthy()) failed.push_back(member.id);
  }
  const bool has_new = std::ranges::any_of(
      failed, [this](const object::NodeId& id) { return std::ranges::count(failed_, id) == 0; });
  failed_ = std::move(failed);
  if (has_new) start();
}

void FailoverCatchUp::start() {
  constexpr uint64_t kRetryUs = 1'000'000;
  round_ = std::make_shared<bool>();
  const runtime::Join<runtime::Status> pulls;
  coordinator::ShardCluster& cluster = *env_.shard_cluster();
  const auto view = cluster.view();
  const auto& shape = env_.store().shape();
  for (const uint16_t slot : object::slots_of_shard(shape.shard, shape.shards)) {
    // A leader pulls its slots anyway when it settles them.
    if (!view->holds(slot, view->self()) || view->self_leads(slot)) continue;
    std::vector<object::NodeId> others;
    for (const auto place : view->replicas(slot)) {
      const cluster::ClusterView::Node& replica = view->member(place);
      if (place != view->self() && replica.healthy()) others.push_back(replica.id);
    }
    if (others.empty() || others.size() + 1 == view->replicas(slot).size()) continue;
    cluster.puller().pull(slot, std::move(others), pulls.expect());
  }
  pulls.then([this, round = std::weak_ptr(round_)](const std::vector<runtime::Status>& all) {
    if (round.expired()) return;
    if (std::ranges::all_of(all, &runtime::Status::has_value)) return round_.reset();
    env_.run_after(kRetryUs, [this, round] {
      if (!round.expired()) start();
    });
  });
}

}  // namespace quorate::redis
