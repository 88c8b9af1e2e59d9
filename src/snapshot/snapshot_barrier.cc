#include "quorate/snapshot/snapshot_barrier.h"

#include <deque>
#include <utility>

namespace quorate::redis {
namespace {

// So many rounds follow each other at once, even if they outlast the pause. Later ones are spaced.
constexpr unsigned kImmediateCaptures = 4;
constexpr uint64_t kCaptureIntervalUs = 1000;

}  // namespace

SnapshotBarrier::SnapshotBarrier(ShardEnv& env, SnapshotParticipant& snapshots,
                                 const SnapshotRequest& prepare, IsUnchanged is_unchanged)
    : env_(env), snapshots_(snapshots), request_(prepare), is_unchanged_(std::move(is_unchanged)) {
  request_.id = env.random().next();
}

runtime::Async<SnapshotResponse> SnapshotBarrier::pass() {
  const std::optional<std::vector<Plan>> plans = plan();
  if (!plans) co_return SnapshotResponse{Kind::unavailable, "CLUSTERDOWN Hash slot not served"};
  SnapshotResponse worst = co_await prepare(*plans);
  if (worst.is_refusal()) co_return worst;

  const runtime::Clock& clock = env_.loop().clock();
  const uint64_t pause_end_us = clock.monotonic_us() + request_.pause_us;
  for (unsigned captures = 1;; ++captures) {
    worst = co_await capture();
    if (is_unchanged_ && !is_unchanged_() && !worst.is_refusal()) {
      worst = {Kind::changed, "keys keep changing while the clients are paused"};
    }
    if (worst.kind != Kind::changed) co_return worst;
    if (captures < kImmediateCaptures) continue;
    if (clock.monotonic_us() >= pause_end_us) co_return worst;
    co_await runtime::delay(env_.loop(), kCaptureIntervalUs);
  }
}

// A slot is read from its leader. The replication stream continues from this node's own copies, so
// a file for a replica is read from those where they exist.
std::optional<std::vector<SnapshotBarrier::Plan>> SnapshotBarrier::plan() const {
  if (!env_.clustered()) {
    Plan own{std::nullopt, request_};
    own.request.led_slots = own.request.read = object::SlotSet::all();
    return std::vector{own};
  }
  coordinator::ShardCluster& cluster = *env_.shard_cluster();
  const cluster::ClusterView& view = *cluster.view();
  std::vector<SnapshotRequest> requests(view.members().size(), request_);
  for (uint16_t slot = 0; slot < object::kSlots; ++slot) {
    const auto leader = view.leader(slot);
    if (leader == cluster::ClusterView::kNobody) return std::nullopt;
    requests[leader].led_slots.add(slot);
    const bool own_copy = request_.for_replica && view.holds(slot, view.self());
    requests[own_copy ? view.self() : leader].read.add(slot);
  }
  std::vector<Plan> plans;
  for (size_t place = 0; place < requests.size(); ++place) {
    const object::NodeId& node = view.members()[place].id;
    if (node == view.self_id()) {
      plans.push_back({std::nullopt, requests[place]});
    } else if (!requests[place].led_slots.empty() || cluster.seems_reachable(node)) {
      plans.push_back({node, requests[place]});
    }
  }
  return plans;
}

// A node without slots takes part if it responds, because it may have clients and commit records.
runtime::Async<SnapshotResponse> SnapshotBarrier::prepare(const std::vector<Plan>& plans) {
  std::vector<Step> steps;
  for (const auto& [node, request] : plans) {
    for (unsigned shard = 0; shard < env_.shards(); ++shard) {
      shards_.push_back({node, shard});
      steps.push_back({shards_.back(), request, node && request.led_slots.empty()});
    }
  }
  return run_round(std::move(steps));
}

runtime::Async<SnapshotResponse> SnapshotBarrier::capture() {
  std::vector<Step> steps;
  steps.reserve(shards_.size());
  for (const Destination& to : shards_) {
    steps.push_back({to, {SnapshotRequest::Step::capture, id()}});
  }
  return run_round(std::move(steps));
}

runtime::Async<SnapshotResponse> SnapshotBarrier::run_round(std::vector<Step> steps) {
  std::deque<runtime::Future<SnapshotResponse>> responses;
  for (const Step& step : steps) {
    snapshots_.send(step.to, step.request, responses.emplace_back(env_.loop()).setter());
  }
  SnapshotResponse worst;
  for (size_t i = 0; i < steps.size(); ++i) {
    const runtime::Future<SnapshotResponse>& responded = responses[i];
    SnapshotResponse response = co_await responded;
    if (steps[i].is_optional && response.kind == Kind::unavailable) {
      std::erase(shards_, steps[i].to);
    } else if (response.kind > worst.kind) {
      worst = std::move(response);
    }
  }
  co_return worst;
}

void SnapshotBarrier::notify_all(SnapshotRequest::Step step) {
  for (const Destination& to : shards_) {
    snapshots_.send(to, {step, id()}, [](const SnapshotResponse&) {});
  }
}

void end_barrier(std::unique_ptr<SnapshotBarrier>& barrier) {
  if (barrier != nullptr) std::exchange(barrier, nullptr)->notify_all(SnapshotRequest::Step::end);
}

}  // namespace quorate::redis
