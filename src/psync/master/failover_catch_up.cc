#include "quorate/psync/master/failover_catch_up.h"

#include <algorithm>
#include <utility>

#include "quorate/engine/shard_env.h"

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
  const std::shared_ptr<Round> round = round_ = std::make_shared<Round>();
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
    ++round->pulls;
    cluster.puller().pull(slot, std::move(others),
                          [this, weak = std::weak_ptr(round)](const runtime::Status& status) {
                            if (weak.expired()) return;
                            round_->failed = round_->failed || !status;
                            pulled();
                          });
  }
  pulled();
}

void FailoverCatchUp::pulled() {
  constexpr uint64_t kRetryUs = 1'000'000;
  if (--round_->pulls != 0) return;
  if (!round_->failed) return round_.reset();
  env_.run_after(kRetryUs, [this, weak = std::weak_ptr(round_)] {
    if (!weak.expired()) start();
  });
}

}  // namespace quorate::redis
