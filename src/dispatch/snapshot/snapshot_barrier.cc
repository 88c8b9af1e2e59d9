#include "quorate/dispatch/snapshot/snapshot_barrier.h"

#include <utility>

namespace quorate::redis {
namespace {

// So many rounds follow each other at once, even if they outlast the pause. Later ones are spaced.
constexpr unsigned kImmediateCaptures = 4;
constexpr uint64_t kCaptureIntervalUs = 1000;

}  // namespace

SnapshotBarrier::SnapshotBarrier(ShardEngine& engine, const SnapshotRequest& prepare,
                                 IsUnchanged is_unchanged)
    : engine_(engine), request_(prepare), is_unchanged_(std::move(is_unchanged)) {
  request_.id = engine.random().next();
}

void SnapshotBarrier::pass(SnapshotParticipant::Respond passed) {
  passed_ = std::move(passed);
  if (engine_.clustered()) return prepare_cluster();
  SnapshotRequest plan = request_;
  plan.coordinated = plan.read = object::SlotSet::all();
  prepare_node({}, plan);
}

// A slot is read from its coordinator. The replication stream continues from this node's own
// copies, so a file for a replica is read from those where they exist.
void SnapshotBarrier::prepare_cluster() {
  coordinator::ShardCluster& cluster = *engine_.shard_cluster();
  const cluster::ClusterView& view = *cluster.view();
  std::vector<SnapshotRequest> plans(view.members().size(), request_);
  for (uint16_t slot = 0; slot < object::kSlots; ++slot) {
    const auto coordinator = view.coordinator(slot);
    if (coordinator == cluster::ClusterView::kNobody) {
      worst_ = {Kind::unavailable, "CLUSTERDOWN Hash slot not served"};
      return prepare_node({}, request_);
    }
    plans[coordinator].coordinated.add(slot);
    const bool own_copy = request_.for_replica && view.holds(slot, view.self());
    plans[own_copy ? view.self() : coordinator].read.add(slot);
  }
  for (size_t place = 0; place < plans.size(); ++place) {
    const object::NodeId& node = view.members()[place].id;
    if (node == view.self_id()) {
      prepare_node({}, plans[place]);
    } else if (!plans[place].coordinated.empty() || cluster.seems_reachable(node)) {
      prepare_node(node, plans[place]);
    }
  }
}

// A node without slots takes part if it responds, because it may have clients and commit records.
void SnapshotBarrier::prepare_node(const std::optional<object::NodeId>& node,
                                   const SnapshotRequest& plan) {
  for (unsigned shard = 0; shard < engine_.shards(); ++shard) {
    shards_.push_back({node, shard});
    send(shards_.back(), plan, node && plan.coordinated.empty());
  }
}

void SnapshotBarrier::capture() {
  ++captures_;
  for (const Destination& to : shards_) send(to, {SnapshotRequest::Step::capture, id()}, false);
}

void SnapshotBarrier::send(const Destination& to, const SnapshotRequest& request, bool optional) {
  ++pending_;
  auto responded = [weak = weak_from_this(), to, optional](SnapshotResponse response) {
    const auto self = weak.lock();
    if (self == nullptr) return;
    if (optional && response.kind == Kind::unavailable) {
      std::erase(self->shards_, to);
    } else if (response.kind > self->worst_.kind) {
      self->worst_ = std::move(response);
    }
    if (--self->pending_ == 0) self->end_round();
  };
  engine_.snapshots().send(to, request, std::move(responded));
}

void SnapshotBarrier::end_round() {
  SnapshotResponse worst = std::exchange(worst_, {});
  if (captures_ != 0 && is_unchanged_ && !is_unchanged_() && !worst.is_refusal()) {
    worst = {Kind::changed, "keys keep changing while the clients are paused"};
  }
  const uint64_t now_us = engine_.loop().clock().monotonic_us();
  if (captures_ == 0 && !worst.is_refusal()) {
    pause_end_us_ = now_us + request_.pause_us;
    capture();
  } else if (worst.kind == Kind::changed && captures_ < kImmediateCaptures) {
    capture();
  } else if (worst.kind == Kind::changed && now_us < pause_end_us_) {
    next_round_ = engine_.loop().start_timer(kCaptureIntervalUs, 0, [this] { capture(); });
  } else {
    passed_(std::move(worst));
  }
}

void SnapshotBarrier::notify_all(SnapshotRequest::Step step) {
  for (const Destination& to : shards_) {
    engine_.snapshots().send(to, {step, id()}, [](const SnapshotResponse&) {});
  }
}

}  // namespace quorate::redis
