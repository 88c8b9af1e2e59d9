#include "quorate/snapshot/snapshot_participant.h"

#include <algorithm>

#include "quorate/coordinator/election/terms.h"
#include "quorate/dispatch/transactions/transaction_participant.h"
#include "quorate/engine/dispatch_env.h"
#include "quorate/protocol/resp/error_reply.h"
#include "quorate/runtime/mutants.h"

#include "snapshot/shard_snapshot.h"

namespace quorate::redis {
namespace {

constexpr uint64_t kSnapshotStepTimeoutUs = 2'000'000;
// A read may have to load a collection of many gigabytes first.
constexpr uint64_t kSnapshotReadTimeoutUs = 600'000'000;

// The coroutine shares the snapshot, which may be ended during the read.
runtime::Async<void> respond_with_part(std::shared_ptr<ShardSnapshot> snapshot,
                                       SnapshotParticipant::Respond respond) {
  SnapshotResponse response = co_await snapshot->read();
  respond(std::move(response));
}

// A node without a quorum may still feed its replicas, but it may lack acknowledged writes.
coordinator::QuorumChoice quorums_of(const SnapshotRequest& plan) {
  const bool needs_quorum = !plan.for_replica || plan.is_for_restore_point();
  return {.read = static_cast<uint8_t>(needs_quorum ? 0 : 1)};
}

// Slots stay settled until this node notices a failure, and a successor may acknowledge writes
// before that. So a capture that has succeeded needs the same confirmation as a read.
void confirm_capture(ShardEnv& env, const SnapshotRequest& plan,
                     SnapshotParticipant::Respond respond) {
  if (!env.clustered()) return respond({});
  coordinator::ShardCluster& cluster = *env.shard_cluster();
  const cluster::ClusterView& view = *cluster.view();
  if (!view.may_discard_writes() || quorums_of(plan).in(view.quorum()).read == 1)
    return respond({});
  object::SlotSet own;  // A shard has leases only on its own slots.
  plan.led_slots.for_each([&](uint16_t slot) {
    if (env.store().shape().owns(slot)) own.add(slot);
  });
  cluster.confirm_read(
      own, cluster.terms().promises(), [respond = std::move(respond)](bool is_confirmed) mutable {
        if (is_confirmed) return respond({});
        respond({SnapshotResponse::Kind::unavailable, "a coordinator has lost its majority"});
      });
}

}  // namespace

// ---- transport

void SnapshotParticipant::serve(cluster::PeerCalls& calls) {
  calls.serve<SnapshotRequest>(std::bind_front(&SnapshotParticipant::handle, this));
}

// Each shard is connected only to the shards with the same number on other nodes.
void SnapshotParticipant::send(const Destination& to, const SnapshotRequest& request,
                               Respond respond) {
  auto respond_here = [&loop = env_.loop(),
                       respond = std::move(respond)](SnapshotResponse response) mutable {
    loop.post([respond = std::move(respond), response = std::move(response)]() mutable {
      respond(std::move(response));
    });
  };
  all_.post(to.shard,
            [to, request, respond = std::move(respond_here)](SnapshotParticipant& via) mutable {
              if (to.node) return via.call(*to.node, request, std::move(respond));
              via.handle({}, request, std::move(respond));
            });
}

void SnapshotParticipant::call(const object::NodeId& node, const SnapshotRequest& request,
                               Respond respond) {
  const bool reads = request.step == SnapshotRequest::Step::read;
  env_.shard_cluster()->calls().call(
      node, request,
      cluster::CallTimeout::while_healthy(reads ? kSnapshotReadTimeoutUs : kSnapshotStepTimeoutUs),
      [respond = std::move(respond)](cluster::CallResult<SnapshotResponse> response) mutable {
        if (response) return respond(*std::move(response));
        respond({Kind::unavailable, "a node cannot be reached"});
      });
}

// ---- steps

void SnapshotParticipant::handle(const std::optional<object::NodeId>& from,
                                 const SnapshotRequest& request, Respond respond) {
  using Step = SnapshotRequest::Step;
  const bool prepares = request.step == Step::prepare || request.is_for_restore_point();
  if (!prepares && !parts_.contains(request.id)) {
    return respond({Kind::unavailable, "a node has lost its part of the snapshot"});
  }
  Part& part = parts_[request.id];
  part.lease = env_.loop().start_timer(kSnapshotLeaseUs, 0, [this, id = request.id] { end(id); });
  switch (request.step) {
    case Step::prepare:
    case Step::prepare_restore_point:
      part.plan = request;
      part.from = from;
      return respond(check_ready(part));
    case Step::capture:
      if (SnapshotResponse result = capture(part); result.is_refusal()) return respond(result);
      return confirm_capture(env_, part.plan, std::move(respond));
    case Step::resume:
      set_paused(part, false);
      return respond({});
    case Step::read:
      if (part.snapshot == nullptr) return respond({Kind::failed, "the snapshot has not begun"});
      return env_.coroutines().start(respond_with_part(part.snapshot, std::move(respond)));
    case Step::end:
      end(request.id);
      return respond({});
  }
}

// Checks the conditions that a pause of the clients would not bring about soon.
SnapshotResponse SnapshotParticipant::check_ready(const Part& part) {
  const SnapshotRequest& plan = part.plan;
  if (env_.clustered() && env_.participant().is_recovering()) {
    return {Kind::busy, "a transaction is being recovered"};
  }
  if (env_.placement().is_changing()) return {Kind::busy, "a colocation rule is moving keys"};
  if (plan.led_slots.empty() && part.from) return {};
  if (env_.availability().loading()) return {Kind::unavailable, "a node is loading its keys"};
  if (!env_.availability().killer().empty()) return {Kind::busy, "a script is running"};
  if (env_.scheduler().lock_table().has_extended_transactions() ||
      (env_.clustered() && env_.participant().is_writing_large_value())) {
    return {Kind::busy, "a large key is being moved or restored"};
  }
  if (stream_lag(part) == StreamLag::large) {
    return {Kind::busy, "the stream has yet to get a large key or many changes"};
  }
  if (!env_.clustered()) return {};
  coordinator::ShardCluster& cluster = *env_.shard_cluster();
  if (const auto all = cluster.admission().has_all_keys(plan.led_slots, quorums_of(plan)); !all) {
    const bool is_unsettled = all.error().code == ErrorCode::unsettled;
    return {is_unsettled ? Kind::busy : Kind::unavailable, error_text(all.error())};
  }
  if (cluster.terms().has_frozen_tail()) return {Kind::busy, "some writes await an election"};
  if (!has_complete_copies(part)) return {Kind::busy, "a node is still receiving slots"};
  return {};
}

bool SnapshotParticipant::has_complete_copies(const Part& part) {
  const SnapshotRequest& plan = part.plan;
  const auto is_read = [&](const auto& damaged) { return plan.read.contains(damaged.first); };
  if (std::ranges::any_of(env_.store().damage().all(), is_read)) return false;
  if (!plan.for_replica) return true;
  coordinator::ShardCluster& cluster = *env_.shard_cluster();
  if (part.from) return !cluster.replicator().behind(*part.from);
  const cluster::ClusterView& view = *cluster.view();
  bool moving = false;
  plan.read.for_each([&](uint16_t slot) {
    moving = moving || std::ranges::count(view.preference_list(slot), view.self()) == 0;
  });
  return !moving && !cluster.catch_up().behind();
}

// Another node feeds the stream only with the slots that the requesting node does not store.
StreamLag SnapshotParticipant::stream_lag(const Part& part) {
  const bool feeds_stream =
      part.plan.is_for_restore_point() && !(part.from && part.plan.read.empty());
  return feeds_stream ? flush_stream_(part.from) : StreamLag::none;
}

// Whether no transaction can be half applied as far as this shard knows. A file for a replica is
// read from the requesting node's own copies, so that node must also have all changes made here.
bool SnapshotParticipant::is_quiescent(const Part& part) {
  if (runtime::mutant(runtime::Mutant::snapshot_within_transaction)) return true;
  if (env_.scheduler().lock_table().has_transactions()) return false;
  if (!env_.clustered()) return true;
  if (env_.participant().is_recovering() || env_.flushes_in_flight() != 0) return false;
  return !part.plan.for_replica || !part.from ||
         env_.shard_cluster()->replicator().has_acknowledged_all(*part.from);
}

SnapshotResponse SnapshotParticipant::capture(Part& part) {
  if (SnapshotResponse ready = check_ready(part); ready.is_refusal()) return ready;
  if (part.pause_timeout == nullptr) {
    set_paused(part, true);
    part.pause_timeout =
        env_.loop().start_timer(part.plan.pause_us, 0, [this, &part] { set_paused(part, false); });
  }
  if (!is_quiescent(part)) {
    part.snapshot = nullptr;
    return {Kind::changed, "transactions do not end while the clients are paused"};
  }
  if (part.snapshot != nullptr &&
      (!part.snapshot->has_changed() || runtime::mutant(runtime::Mutant::snapshot_unvalidated))) {
    if (env_.clustered() && env_.shard_cluster()->terms().has_tail()) {
      return {Kind::changed, "writes do not commit while the clients are paused"};
    }
    if (stream_lag(part) == StreamLag::none) return {};
    return {Kind::changed, "the stream does not get all changes while the clients are paused"};
  }
  part.snapshot = std::make_shared<ShardSnapshot>(env_, part.plan, details_omitted_);
  return {Kind::changed, "keys keep changing while the clients are paused"};
}

void SnapshotParticipant::set_paused(Part& part, bool paused) {
  part.pauses = paused;
  const bool any = std::ranges::any_of(parts_, [](const auto& of) { return of.second.pauses; });
  pause_clients_(any);
  env_.store().removals().pause_active_expiry(any);
}

void SnapshotParticipant::end(uint64_t id) {
  auto ended = parts_.extract(id);
  set_paused(ended.mapped(), false);
  if (ended.mapped().snapshot != nullptr) ended.mapped().snapshot->abandon();
}

}  // namespace quorate::redis
