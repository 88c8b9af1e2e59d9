#include "session/routing/pipeline.h"

#include <algorithm>
#include <utility>

#include "quorate/dispatch/routing/multi_transaction.h"
#include "quorate/protocol/resp/error_reply.h"
#include "quorate/runtime/assert.h"
#include "quorate/session/connection/client_pause.h"

#include "session/routing/destinations.h"
#include "session/routing/direct_requests.h"
#include "session/routing/forwarder.h"

namespace quorate::redis {

Pipeline::Pipeline(Connection& connection, const RoutingServices& services, RunAlone run_alone)
    : connection_(connection),
      env_(connection.env()),
      services_(services),
      root_(*this),
      run_alone_(std::move(run_alone)) {}

Pipeline::Pipeline(Pipeline& root, Receipts receipts)
    : connection_(root.connection_),
      env_(root.env_),
      services_(root.services_),
      root_(root),
      receipts_(receipts) {}

// ---- new requests

bool Pipeline::start(const Request& request) {
  if (run_directly(request)) return true;
  if (order_.follows_direct_requests(request)) return false;
  const Destination leader = leader_of(env_, request);
  const Destination to = destination_of(env_, request, leader);
  RoutedBatch* batch = ordered_batch(request, leader, to);
  if (batch == nullptr && to != leader) batch = ordered_batch(request, leader, leader);
  if (batch == nullptr) return false;
  if (batch->destination().node) ++env_.statistics().forwarded_commands;
  batch->add(request, reserve_reply(request));
  return true;
}

// Requests keep their order because the receiving shard runs them as they arrive. A batch for this
// shard, whose key must be loaded or is locked, starts at once instead of at flush(). Otherwise a
// later request that runs directly could overtake it.
void Pipeline::start_on_shard(const Request& request) {
  const Destination to{{}, env_.scheduler().shard_of(request.keys[0].slot)};
  if (request.spec->may_write()) connection_.client().written.note_everywhere();
  if (to.shard == env_.shard()) {
    auto batch = make_batch(to);
    batch->add(request, reserve_reply(request));
    return services_.forwarder.send(std::move(batch));
  }
  batch_to(to).add(request, reserve_reply(request));
  ++env_.statistics().forwarded_commands;
}

void Pipeline::add(const Request& request, const Destination& to, Recipient recipient) {
  recipient.number = ++requests_;
  batch_to(to).add(request, std::move(recipient));
}

Recipient Pipeline::reserve_reply(const Request& request) {
  size_t bytes = 0;
  for (const std::string_view arg : request.args) bytes += arg.size();
  return {&connection_.reserve_in_flight(bytes), nullptr, ++requests_};
}

bool Pipeline::run_directly(const Request& request) {
  DirectRequests& direct = services_.direct_requests;
  if (!is_led_here(env_, request.keys[0]) || connection_.limits().enabled() ||
      !order_.may_run_directly(request) || !direct.admits(request)) {
    return false;
  }
  const bool has_only_reads =
      !order_.has_direct_requests() && request.successors != Successors::writes;
  if (has_only_reads && direct.may_need_retry(request)) return false;
  WrittenSlots& written = connection_.client().written;
  std::function<Finish()> defer;
  if (runs_script(*request.spec)) {
    defer = [this, &request] { return defer_script(request); };
    if (request.spec->may_write()) written.note_everywhere();
  }
  // The reply is reserved first, so that a message which the request publishes to its own client
  // follows it. The arguments are not copied, so they count as no bytes in flight.
  PendingReply& place = connection_.reserve_in_flight(0);
  const DirectRequests::Outcome outcome =
      direct.run(connection_, request, place, order_.direct_requests(), std::move(defer));
  if (outcome != DirectRequests::Outcome::ran) {
    connection_.complete(place);
    return outcome == DirectRequests::Outcome::deferred;
  }
  order_.add_direct(request);
  if (request.spec->may_write() && !written.everywhere()) {
    const std::optional<object::NodeId> writer = writer_for_wait(env_, std::nullopt, {});
    for (const object::Key& key : request.keys) written.note(writer, key.slot);
  }
  return true;
}

// Blocks the connection for a script that has become a distributed transaction, and returns the
// callback for its reply. A reply such as -TRYAGAIN makes the callback route the script again.
Finish Pipeline::defer_script(const Request& request) {
  const auto copy = std::make_shared<RequestCopies>(request);
  return [this, copy,
          sink = connection_.defer_to_sink()](const std::function<void(ReplyWriter&)>& write) {
    OutputBuffer reply;
    ReplyWriter writer(reply, copy->request(0).protocol);
    write(writer);
    if (!asks_for_retry(code_in_reply(reply.view())) || !env_.clustered())
      return sink->replied(reply.view());
    run_alone_(copy->request(0), sink);
  };
}

// ---- batches

// Returns the unsent batch for `to`, or null if the request must wait for a batch sent elsewhere.
RoutedBatch* Pipeline::ordered_batch(const Request& request, const Destination& leader,
                                     const Destination& to) {
  if (order_.follows_other_batch(request, leader, &to)) return nullptr;
  RoutedBatch& batch = batch_to(to);
  if (leaves_its_group(env_, request)) batch.summary.add_script();
  if (to != leader) batch.has_replica_reads = true;
  return &batch;
}

RoutedBatch& Pipeline::batch_to(const Destination& to) {
  RoutedBatch* const last = order_.last_batch_to(to);
  if (last != nullptr && !last->is_sent()) return *last;
  return *filled_.emplace_back(make_batch(to));
}

std::shared_ptr<RoutedBatch> Pipeline::make_batch(const Destination& to) {
  const bool in_cluster = env_.clustered() || is_retrying();
  RoutedBatch* const last = in_cluster ? order_.last_batch_to(to) : nullptr;
  if (last != nullptr) last->note_successor();
  BatchId id;
  if (in_cluster && (last == nullptr || last->id().connection != 0)) {
    BatchId& latest = root_.last_batch_;
    while (latest.connection == 0) latest.connection = env_.random().next();
    id.connection =
        std::max<uint64_t>(latest.connection + to.group, 1);  // Each group has an order.
    id.sequence = ++latest.sequence;
    id.previous = last == nullptr ? 0 : last->id().sequence;
  }
  auto batch = std::make_shared<RoutedBatch>(connection_.shared_from_this(), shared_from_this(),
                                             services_.completed_scripts, to, id);
  batch->may_have_receipt = receipts_ == Receipts::wanted;
  order_.add(*batch, in_cluster);
  return batch;
}

void Pipeline::send_filled() {
  const auto self = shared_from_this();
  auto filled = std::exchange(filled_, {});
  for (auto& batch : filled) services_.forwarder.send(std::move(batch));
  filled.clear();
  if (filled_.empty()) filled_ = std::move(filled);  // This reuses the allocation.
}

void Pipeline::on_run_ended(RoutedBatch& batch, const BatchRun& run) {
  batch.deliver(run);
  end_batch(batch, &run);
}

void Pipeline::on_response(RoutedBatch& batch, cluster::PeerCalls::Response response) {
  batch.deliver(response, [&] { return order_.keys_changed_behind(batch); });
  end_batch(batch, nullptr);
}

void Pipeline::end_batch(RoutedBatch& batch, const BatchRun* run) {
  order_.remove(batch);
  batch.hand_back(run, retries_);
  end_round_if_idle();
}

// ---- sending requests again

// Receives the reply to a request that is retried outside a batch, usually as a transaction.
class Pipeline::TransactionSink final : public ReplySink {
 public:
  TransactionSink(Pipeline& pipeline, Recipient recipient)
      : connection_(pipeline.connection_.shared_from_this()),
        pipeline_(pipeline.shared_from_this()),
        recipient_(std::move(recipient)) {}

  void replied(std::string_view reply) override {
    recipient_.deliver(*connection_, reply);
    pipeline_->retries_.note_replies(1);
    pipeline_->end_round_if_idle();
  }
  std::shared_ptr<ReplyBudget> budget() override { return connection_->limits().reply_budget(); }

 private:
  const std::shared_ptr<Connection> connection_;
  const std::shared_ptr<Pipeline> pipeline_;
  const Recipient recipient_;
};

void Pipeline::end_round_if_idle() {
  if (!is_retrying() || order_.has_batches()) [[likely]]
    return;
  if (const auto delay_us = retries_.end_round()) env_.run_after(*delay_us, retry_task());
}

runtime::Task Pipeline::retry_task() {
  return [connection = connection_.shared_from_this(), self = shared_from_this()] {
    self->send_retries();
  };
}

void Pipeline::send_retries() {
  QUORATE_ASSERT(is_retrying() && !order_.has_batches());
  is_paused_ = false;
  ClientPause& pause = services_.pause;
  for (size_t sent = 0; retries_.has_next(sent);) {
    const RetryQueue::Retry retry = retries_.next();
    const Request& request = retry.copies->request(retry.index);
    const Destination to = leader_of(env_, request);
    if (is_hopeless(retry.recipient, to)) {
      retries_.pop();
      retry.recipient.deliver(connection_, RetryQueue::kUnreachable);
      continue;
    }
    // A retried request waits during a ClientPause. One with a sink does not, because it belongs to
    // a larger operation that has already begun.
    const bool is_paused = retry.recipient.sink == nullptr &&
                           pause.applies_to(request.spec->may_write()) && !pause.exempts(request);
    const bool runs_alone =
        retry.needs_transaction || (!runs_script(*request.spec) && !fits_into_batch(env_, request));
    if ((is_paused || runs_alone) && sent != 0) break;
    if (is_paused) {
      is_paused_ = true;
      return pause.when_relaxed(retry_task());
    }
    if (runs_alone) {
      retries_.pop();
      return root_.run_alone_(request, std::make_shared<TransactionSink>(*this, retry.recipient));
    }
    // A read is retried at the leader and not at a replica, because only the leader can order it
    // with the connection's other requests.
    RoutedBatch* const batch = ordered_batch(request, to, to);
    if (batch == nullptr) break;
    batch->add(request, retry.recipient);
    retries_.pop();
    ++sent;
  }
  end_round_if_idle();
  flush();
}

// Whether to give up on the request: nobody waits for its reply any more, or its node is unhealthy
// and a call to it would outlast the deadline.
bool Pipeline::is_hopeless(const Recipient& recipient, const Destination& to) const {
  if (connection_.limits().exceeded()) return true;
  if (recipient.sink != nullptr && recipient.sink->is_abandoned()) return true;
  return to.node && !env_.shard_cluster()->seems_healthy(*to.node) &&
         retries_.is_too_late_for_unhealthy_node();
}

}  // namespace quorate::redis
