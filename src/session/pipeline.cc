#include "session/pipeline.h"

#include <algorithm>
#include <iterator>
#include <ranges>
#include <utility>

#include "quorate/dispatch/routing/linked_keys.h"
#include "quorate/dispatch/routing/multi_transaction.h"
#include "quorate/dispatch/routing/split_request.h"
#include "quorate/engine/shard_engine.h"
#include "quorate/runtime/assert.h"
#include "quorate/session/session_table.h"

namespace quorate::redis {
namespace {

constexpr uint64_t kResendUs = 20'000;
// A request that was refused after a long wait is still retried for this long.
constexpr uint64_t kRetryUsMin = 1'000'000;

Destination coordinator_of(ShardEngine& engine, const object::Key& key,
                           coordinator::QuorumChoice quorums) {
  const coordinator::ShardCluster& cluster = *engine.shard_cluster();
  const auto node = cluster.route(key, coordinator::Access::change, quorums);
  return {node, engine.coordinator().shard_of(key.slot), cluster.view()->group_of(key.slot)};
}

// Whether reads need not see the latest writes, so that nothing is gained by ordering them across
// keys.
bool reads_may_be_stale(ShardEngine& engine, const Request& request) {
  const cluster::Quorum quorum = request.quorums.in(engine.shard_cluster()->view()->quorum());
  return quorum.read == 1 || quorum.read + quorum.write <= quorum.replicas;
}

bool discards_uncommitted_writes(ShardEngine& engine) {
  const cluster::ClusterView& view = *engine.shard_cluster()->view();
  return view.may_discard_writes() && !view.conflict_policies().any_sloppy();
}

// MGET, MSET and their relatives can still run key by key when they cannot be atomic any more.
bool may_have_to_split(ShardEngine& engine, const Request& request) {
  const cluster::ClusterView& view = *engine.shard_cluster()->view();
  const bool writes = request.spec->may_write();
  if (!writes && SplitRequest::must_run_per_key(engine, request)) return true;
  return std::ranges::any_of(request.keys, [&](const object::Key& key) {
    return view.conflict_policies().sloppy(key.name) ||
           (!writes && view.healthy_replicas(key.slot) < view.quorum().write);
  });
}

}  // namespace

Destination coordinator_of(ShardEngine& engine, const Request& request) {
  return coordinator_of(engine, request.keys[0], request.quorums);
}

bool fits_into_batch(ShardEngine& engine, const Request& request) {
  const CommandSpec& spec = *request.spec;
  if (needs_commit_record(request) && !discards_uncommitted_writes(engine)) return false;
  if (request.keys.size() == 1 && !request.has_scripts && !spec.transfers_value) [[likely]]
    return request.keys[0].db == request.db;
  const Destination to = coordinator_of(engine, request);
  if (!spec.per_key.empty() && may_have_to_split(engine, request)) return false;
  if (!engine.shard_cluster()->view()->are_in_one_group(request.keys)) return false;
  // A routed request carries only one database number.
  return std::ranges::all_of(request.keys, [&](const object::Key& key) {
    return key.db == request.db && coordinator_of(engine, key, request.quorums) == to;
  });
}

std::optional<object::NodeId> writer_for_wait(const ShardEngine& engine,
                                              const std::optional<object::NodeId>& coordinator,
                                              coordinator::QuorumChoice quorums) {
  const cluster::ClusterView& view = engine.cluster().view();
  const bool is_strict = view.may_discard_writes() && !view.conflict_policies().any_sloppy() &&
                         (quorums.write == 0 || quorums.write >= view.quorum().write);
  return is_strict ? WrittenSlots::kCoordinator : coordinator;
}

// Receives the reply to a request that was refused, and then ran as a distributed transaction.
class Pipeline::TransactionSink final : public ReplySink {
 public:
  TransactionSink(std::shared_ptr<Pipeline> pipeline, Recipient recipient)
      : pipeline_(std::move(pipeline)), recipient_(std::move(recipient)) {}

  void replied(std::string_view reply) override {
    pipeline_->deliver(recipient_, reply);
    pipeline_->note_replies(1);
    pipeline_->batch_ended();
  }
  std::shared_ptr<ReplyBudget> budget() override {
    return pipeline_->session().limits().reply_budget();
  }

 private:
  const std::shared_ptr<Pipeline> pipeline_;
  const Recipient recipient_;
};

Pipeline::Pipeline(std::shared_ptr<Session> session, Receipts receipts)
    : session_(std::move(session)), engine_(session_->engine()), receipts_(receipts) {}

Pipeline::~Pipeline() { session_->router().forget(*this); }

// ---- the order of new requests

// Under another view, a key of an unanswered request may have another destination.
bool Pipeline::is_stalled() const {
  return state_ != State::flowing ||
         (!unanswered_.empty() && view_version_ != engine_.shard_cluster()->view()->version());
}

bool Pipeline::has_requests_of_cluster() const {
  if (state_ != State::flowing) return true;
  if (unanswered_.empty()) return false;
  return unanswered_.front().id().connection != 0 || unanswered_.front().destination().node;
}

bool Pipeline::must_precede(const Request& read) const {
  if (unanswered_.empty()) return false;
  const bool needs_coordinator = !session_->client().reads_replicas;
  return has_earlier_elsewhere(
      read, needs_coordinator ? coordinator_of(engine_, read) : Destination(), nullptr);
}

bool Pipeline::has_writes_before(const Request& request) const {
  return request.spec->has(command_flag::kHandsOnWork) &&
         std::ranges::any_of(unanswered_,
                             [&](const auto& batch) { return batch.must_precede(*request.spec); });
}

// In a cluster every database but the first is one slot, and a script for Redis Cluster must keep
// to one slot.
bool leaves_its_group(const ShardEngine& engine, const Request& request) {
  return (request.has_scripts || runs_script(*request.spec)) && request.db == 0 &&
         !engine.settings().redirects;
}

bool Pipeline::may_be_overtaken_by(const Request& request) {
  const Destination to = coordinator_of(engine_, request);
  return last_batch_to(to) == nullptr && !has_earlier_elsewhere(request, to, &to);
}

// Whether the request must follow one in a batch whose destination is not `to`, which may be null.
bool Pipeline::has_earlier_elsewhere(const Request& request, const Destination& coordinator,
                                     const Destination* to) const {
  const bool is_only_batch = to != nullptr && !unanswered_.empty() &&
                             &unanswered_.front() == &unanswered_.back() &&
                             unanswered_.front().destination() == *to;
  if (unanswered_.empty() || is_only_batch) return false;
  const bool follows_all = session_->router().follows_all_groups(request);
  const bool orders_only_keys =
      session_->client().reads_replicas || reads_may_be_stale(engine_, request);
  return std::ranges::any_of(unanswered_, [&](const RoutedBatch& batch) {
    if (to != nullptr && batch.destination() == *to) return false;
    if (follows_all || batch.leaves_its_group || batch.must_precede(*request.spec)) return true;
    if (orders_only_keys) {
      return std::ranges::any_of(request.keys,
                                 [&](const auto& key) { return batch.may_name(key); });
    }
    const bool may_span_groups = to == nullptr && request.keys.size() > 1;
    return batch.destination() == coordinator || batch.has_replica_reads || may_span_groups;
  });
}

// A read that cannot run at once runs at a replica on this node, unless that could cost its
// successors a round trip each: a write would have to wait for it, and so would a quorum read.
Destination Pipeline::destination_of(const Request& request, const Destination& coordinator) const {
  const CommandSpec& spec = *request.spec;
  if (!coordinator.node || spec.may_write() || spec.on_coordinator || runs_script(spec) ||
      request.keys.size() > 1 || follows_links(request)) {
    return coordinator;
  }
  coordinator::ShardCluster& cluster = *engine_.shard_cluster();
  const object::Key& key = request.keys[0];
  const bool needs_no_quorum = request.quorums.in(cluster.view()->quorum()).read == 1;
  if (request.successors != Successors::none && !needs_no_quorum) {
    const bool may_have_lease =
        coordinator.shard == engine_.shard()
            ? cluster.admission().is_current(key, coordinator::Admission::Certainty::to_read)
            : cluster.replica_reads().leases().usable();
    if (request.successors == Successors::writes || !may_have_lease || !request.quorums.empty()) {
      return coordinator;
    }
  }
  // A command that accepts any type may find a collection.
  if (!cluster.prefers_replica(key, spec.group.expects_strings, request.quorums))
    return coordinator;
  const auto reader = cluster.route(key, coordinator::Access::read, request.quorums);
  return reader ? coordinator : Destination{{}, coordinator.shard};
}

RoutedBatch* Pipeline::batch_for(const Request& request) {
  const Destination coordinator = coordinator_of(engine_, request);
  const Destination to = destination_of(request, coordinator);
  if (to != coordinator) {
    if (RoutedBatch* const batch = ordered_batch(request, coordinator, to)) return batch;
  }
  return ordered_batch(request, coordinator, coordinator);
}

RoutedBatch* Pipeline::ordered_batch(const Request& request, const Destination& coordinator,
                                     const Destination& to) {
  if (has_earlier_elsewhere(request, coordinator, &to)) return nullptr;
  RoutedBatch& batch = batch_to(to);
  batch.leaves_its_group = batch.leaves_its_group || leaves_its_group(engine_, request);
  batch.has_replica_reads = batch.has_replica_reads || to != coordinator;
  return &batch;
}

RoutedBatch& Pipeline::batch_for_part(const Request& part) {
  return batch_to(destination_of(part, coordinator_of(engine_, part)));
}

RoutedBatch* Pipeline::last_batch_to(const Destination& to) {
  for (RoutedBatch& batch : std::views::reverse(unanswered_)) {
    if (batch.destination() == to) return &batch;
  }
  return nullptr;
}

RoutedBatch& Pipeline::batch_to(const Destination& to) {
  RoutedBatch* const last = last_batch_to(to);
  if (last != nullptr && !last->is_sent()) return *last;
  return session_->router().enqueue(make_batch(to));
}

std::shared_ptr<RoutedBatch> Pipeline::make_batch(const Destination& to) {
  BatchId id;
  if (engine_.clustered() || state_ != State::flowing) {
    if (unanswered_.empty()) view_version_ = engine_.shard_cluster()->view()->version();
    RoutedBatch* const last = last_batch_to(to);
    if (last != nullptr) last->note_successor();
    if (last == nullptr || last->id().connection != 0) {
      id = session_->router().next_batch_id();
      id.connection = std::max<uint64_t>(id.connection + to.group, 1);  // Each group has an order.
      id.previous = last == nullptr ? 0 : last->id().sequence;
    }
  }
  auto batch = std::make_shared<RoutedBatch>(shared_from_this(), to, id);
  batch->may_have_receipt = receipts_ == Receipts::wanted;
  unanswered_.push_back(*batch);
  return batch;
}

// ---- responses

RoutedBatch::ChangedKeys Pipeline::keys_changed_behind(const RoutedBatch& batch) const {
  RoutedBatch::ChangedKeys keys;
  for (auto at = std::next(unanswered_.iterator_to(batch)); at != unanswered_.end(); ++at) {
    if (!at->is_sent() || at->destination() != batch.destination()) continue;
    at->collect_changed_keys(batch, keys);
    if (keys.any) break;
  }
  return keys;
}

// The response to an earlier batch may have been lost with its connection.
void Pipeline::note_writes_of(const RoutedBatch& batch) {
  for (auto at = unanswered_.begin(); &*at != &batch; ++at) {
    if (at->destination() == batch.destination()) at->note_overtaken();
  }
}

void Pipeline::deliver(const Recipient& recipient, std::string_view reply) {
  if (recipient.sink != nullptr) return recipient.sink->replied(reply);
  session_->router().replied(*recipient.place, reply);
}

// A series of large responses may take long in total, so progress extends the deadline.
void Pipeline::note_replies(size_t replies) {
  round_.replies = state_ == State::flowing ? replies : round_.replies + replies;
  if (replies == 0 || has_given_up_) return;
  deadline_us_ = engine_.loop().clock().monotonic_us() + RoutedBatch::kTimeoutUs;
}

bool Pipeline::may_retry(BatchEnding why, uint64_t sent_us) {
  const uint64_t now_us = engine_.loop().clock().monotonic_us();
  if (std::exchange(state_, State::retrying) == State::flowing) {
    deadline_us_ =
        std::max({deadline_us_, sent_us + RoutedBatch::kTimeoutUs, now_us + kRetryUsMin});
  }
  round_.has_unfinished = true;
  round_.has_refusal = round_.has_refusal || why != BatchEnding::skipped;
  // A request that is skipped for no other request's sake must not be sent for ever either.
  const bool has_failed =
      why == BatchEnding::refused ||
      (why == BatchEnding::skipped && round_.replies == 0 && !round_.has_refusal);
  if (!has_failed || now_us + kResendUs <= deadline_us_) return true;
  has_given_up_ = true;
  return false;
}

void Pipeline::batch_ended() {
  if (state_ == State::flowing || !unanswered_.empty()) [[likely]]
    return;
  const Round round = std::exchange(round_, {});
  if (retries_.empty()) {
    state_ = State::flowing;
    retries_ = {};
    has_given_up_ = was_refused_ = false;
    return;
  }
  // The requests that have come back were sent before all that still wait.
  std::ranges::sort(retries_ | std::views::drop(sorted_retries_), std::greater(),
                    [](const Retry& retry) { return retry.recipient.number; });
  sorted_retries_ = retries_.size();
  window_ = round.has_unfinished ? std::max<size_t>(round.replies, 1) : 2 * window_;
  const bool is_refused = round.has_unfinished && round.replies == 0;
  const bool waits = std::exchange(was_refused_, is_refused) && is_refused && !has_given_up_;
  engine_.run_after(waits ? kResendUs : 0, [self = shared_from_this()] { self->send_retries(); });
}

// ---- sending requests again

void Pipeline::send_retries() {
  QUORATE_ASSERT(state_ != State::flowing && unanswered_.empty());
  state_ = State::retrying;
  ClientPause& pause = engine_.sessions().pause();
  for (size_t sent = 0; sent < window_ && !retries_.empty();) {
    const Retry retry = retries_.back();
    const Request& request = retry.copies->request(retry.index);
    const Destination to = coordinator_of(engine_, request);
    if (is_hopeless(retry, to)) {
      pop_retry();
      deliver(retry.recipient, RoutedBatch::kUnreachable);
      continue;
    }
    // A request with a sink is part of an operation that has begun, and is not paused.
    const bool is_paused = retry.recipient.sink == nullptr &&
                           pause.applies_to(request.spec->may_write()) && !pause.exempts(request);
    const bool runs_alone = retry.needs_transaction ||
                            (!runs_script(*request.spec) && !fits_into_batch(engine_, request));
    if ((is_paused || runs_alone) && sent != 0) break;
    if (is_paused) {
      state_ = State::paused;
      return pause.when_relaxed([self = shared_from_this()] { self->send_retries(); });
    }
    if (runs_alone) {
      pop_retry();
      session_->router().run_alone(
          request, std::make_shared<TransactionSink>(shared_from_this(), retry.recipient));
      return session_->router().send_batches();  // A script goes to its coordinator in a batch.
    }
    // Reads are retried at the coordinator, which can always order them.
    RoutedBatch* const batch = ordered_batch(request, to, to);
    if (batch == nullptr) break;
    batch->add(request, retry.recipient);
    pop_retry();
    ++sent;
  }
  if (unanswered_.empty()) return batch_ended();
  session_->router().send_batches();
}

void Pipeline::pop_retry() {
  retries_.pop_back();
  sorted_retries_ = retries_.size();
}

// Whether the request was abandoned, or a call to an unhealthy node would outlast the deadline.
bool Pipeline::is_hopeless(const Retry& retry, const Destination& to) const {
  const ReplySink* const sink = retry.recipient.sink.get();
  if (session_->limits().exceeded() || (sink != nullptr && sink->is_abandoned())) return true;
  const uint64_t now_us = engine_.loop().clock().monotonic_us();
  return to.node && !engine_.shard_cluster()->seems_healthy(*to.node) &&
         now_us + RoutedBatch::kTimeoutUs >= deadline_us_ + RoutedBatch::kUnhealthyTimeoutUs;
}

}  // namespace quorate::redis
