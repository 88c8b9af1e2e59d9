#include "session/routing/forwarder.h"

#include <algorithm>
#include <boost/container/small_vector.hpp>
#include <expected>
#include <string>
#include <utility>

#include "quorate/coordinator/election/terms.h"
#include "quorate/dispatch/messages/outbox.h"
#include "quorate/dispatch/routing/peer_requests.h"
#include "quorate/engine/dispatch_env.h"
#include "quorate/runtime/prefetch.h"

namespace quorate::redis {
namespace {

using cluster::CallFailure;
using coordinator::ReceiptClient;

// An RPC to another node collects batches until it has this size. A batch of at least this size
// gets an RPC of its own, which saves a copy.
constexpr size_t kCallBytes = size_t{64} << 10;
// The timeout of a call with a script. It can be long, because a running script yields, so its node
// keeps answering probes and a failure is still detected.
constexpr uint64_t kScriptUs = cluster::CallTimeout::kBusyUsMax;

using KeptResponse = std::expected<std::string, cluster::CallFailure>;

KeptResponse copy_of(cluster::PeerCalls::Response response) {
  if (!response) return std::unexpected(response.error());
  return std::string(*response);
}

cluster::PeerCalls::Response view_of(const KeptResponse& kept) {
  if (!kept) return std::unexpected(kept.error());
  return *kept;
}

}  // namespace

struct Forwarder::Call {
  struct GroupClaim {
    ReceiptClient::Claim claim;
    unsigned open = 0;  // counts its batches that have no response yet
  };
  struct Entry {
    std::shared_ptr<RoutedBatch> batch;  // null once it has its response
    size_t claim = 0;                    // 1 plus an index in `claims`, or 0 without a receipt
  };

  explicit Call(const object::NodeId& to) : node(to) {}

  const object::NodeId node;
  bool has_writes = false, may_wait_for_script = false;
  std::string body;
  boost::container::small_vector<GroupClaim, 2> claims;
  boost::container::small_vector<Entry, 8> entries;
};

ReceiptClient& Forwarder::receipts() const {
  return env_.shard_cluster()->terms().receipt_client();
}

// ---- requests

// The batch is always moved, never copied, to another shard. Its last reference, and perhaps that
// of the connection, must be released on the connection's own shard.
void Forwarder::send(std::shared_ptr<RoutedBatch> batch) {
  QUORATE_ASSERT(!batch->is_sent());
  batch->note_sent();
  const unsigned shard = batch->destination().shard;
  if (shard == env_.shard()) return send_from_here(std::move(batch));
  all_.post(shard, [batch = std::move(batch)](Forwarder& there) mutable {
    // A batch for this node waits if the shard has written its limit for this pass of the event
    // loop. So does a batch of reads, which must not overtake its connection's writes.
    if (batch->destination().node || there.turn_limit_.has_room())
      return there.send_from_here(std::move(batch));
    there.turn_limit_.wait(
        [&there, batch = std::move(batch)] mutable { there.send_from_here(std::move(batch)); });
  });
}

void Forwarder::send_from_here(std::shared_ptr<RoutedBatch> batch) {
  const std::optional<object::NodeId>& node = batch->destination().node;
  if (batch->may_publish_messages() && env_.outbox().is_behind(node))
    return return_to_sender(std::move(batch), std::unexpected(CallFailure::not_sent));
  if (node) return add_to_call(std::move(batch));
  const std::shared_ptr<BatchRun> run = batch->take_run();
  run->set_receiver(batch->origin());
  run->on_ended(BatchRun::kSoleBatch, [batch = std::move(batch), run = run.get()] {
    batch->sender().on_run_ended(*batch, *run);
  });
  run->start();
}

void Forwarder::return_to_sender(std::shared_ptr<RoutedBatch> batch, Response response) const {
  runtime::Executor& origin = batch->origin();
  if (&origin == &env_.loop()) return batch->sender().on_response(*batch, response);
  origin.post([batch = std::move(batch), kept = copy_of(response)] {
    batch->sender().on_response(*batch, view_of(kept));
  });
}

void Forwarder::add_to_call(std::shared_ptr<RoutedBatch> batch) {
  const object::NodeId node = batch->destination().node.value();
  const std::string_view message = batch->message();
  if (message.size() >= kCallBytes) {
    flush();
    return send_alone(std::move(batch));
  }
  std::shared_ptr<Call>& call = unsent_[node];
  if (call == nullptr) call = std::make_shared<Call>(node);
  const size_t known_claims = call->claims.size();
  if (!join(*call, std::move(batch))) return;
  object::ByteWriter out(call->body);
  out.varint(call->entries.back().claim);
  if (call->claims.size() > known_claims) call->claims.back().claim.id.encode(out);
  out.sized(message);
  if (call->body.size() >= kCallBytes || call->entries.size() == ReceiptClient::kNumbersPerClaim) {
    send_together(std::exchange(call, nullptr));
  }
}

// Adds the batch to the call. If the leader's term is not known yet but soon will be, it instead
// returns false and hands the batch back for a retry. The term is needed to look up the batch's
// recorded replies (its receipt) after a lost response, which would otherwise end in -UNCERTAIN.
bool Forwarder::join(Call& call, std::shared_ptr<RoutedBatch> batch) {
  const uint64_t group = batch->may_have_receipt ? batch->destination().group : 0;
  const auto known =
      std::ranges::find(call.claims, group, [](const auto& of) { return of.claim.id.group; });
  const auto index = static_cast<size_t>(known - call.claims.begin());
  if (known == call.claims.end() && group != 0) {
    if (const auto claim = receipts().open(group, call.node)) {
      call.claims.push_back({*claim});
    } else if (receipts().expects_term(group)) {
      receipts().ask_for_term(group, call.node, [this, batch = std::move(batch)]() mutable {
        return_to_sender(std::move(batch), std::unexpected(CallFailure::not_sent));
      });
      return false;
    }
  }
  const bool has_claim = index < call.claims.size();
  if (has_claim) ++call.claims[index].open;
  call.has_writes = call.has_writes || batch->summary.has_writes();
  call.may_wait_for_script = call.may_wait_for_script || batch->may_wait_for_script();
  call.entries.push_back({std::move(batch), has_claim ? index + 1 : 0});
  return true;
}

void Forwarder::flush() {
  if (unsent_.empty()) return;
  for (const auto& [node, call] : unsent_) {
    if (call != nullptr && !call->entries.empty()) send_together(call);
  }
  unsent_.clear();
}

void Forwarder::send_together(const std::shared_ptr<Call>& call) {
  start_call(call, cluster::PeerService::forward_batches, std::exchange(call->body, {}));
}

void Forwarder::send_alone(std::shared_ptr<RoutedBatch> batch) {
  using enum cluster::PeerService;
  const auto call = std::make_shared<Call>(batch->destination().node.value());
  if (!join(*call, std::move(batch))) return;
  RoutedBatch& only = *call->entries.front().batch;
  if (!call->claims.empty()) only.append_to_message(call->claims.front().claim.id);
  start_call(call, call->claims.empty() ? forward_batch : forward_with_receipt, only.message());
}

// Sends the call. If it fails before it is sent, its batches learn that in a later task, because
// this pass of the event loop may already have called flush(), and would not send their retries.
void Forwarder::start_call(const std::shared_ptr<Call>& call, cluster::PeerService service,
                           std::string_view body) {
  using cluster::CallTimeout;
  const auto done = [this, call, service](Response response) {
    if (!response && response.error() == CallFailure::not_sent) {
      return env_.run_after(0, [this, call, response] { end_all(*call, response); });
    }
    if (!response || service != cluster::PeerService::forward_batches) {
      return end_all(*call, response);
    }
    on_responses(*call, *response);
    end_all(*call, std::unexpected(CallFailure::no_response));
  };
  coordinator::ShardCluster& cluster = *env_.shard_cluster();
  // Writes are not sent to a node that seems unreachable. They can then be retried, whereas a write
  // without a response may have been applied.
  if (call->has_writes && !cluster.seems_reachable(call->node)) {
    return done(std::unexpected(CallFailure::not_sent));
  }
  auto timeout = call->may_wait_for_script ? CallTimeout::while_healthy(kScriptUs)
                                           : CallTimeout::while_working(RetryQueue::kTimeoutUs);
  if (!call->has_writes && !cluster.seems_healthy(call->node)) {
    timeout = CallTimeout::while_healthy(RetryQueue::kUnhealthyTimeoutUs);
  }
  cluster.calls().call_in_parts(
      call->node, service, body, timeout,
      [this, open = call.get()](std::string_view part) { on_responses(*open, part); }, done);
}

// ---- responses

// Passes each response to its batch. The next batches are prefetched, because they were allocated a
// round trip ago and have left the CPU cache since.
void Forwarder::on_responses(Call& call, std::string_view responses) {
  constexpr size_t kPrefetchDistance = 3, kPrefetchedLines = 5;
  for (object::ByteReader in(responses); in.remaining() != 0;) {
    const uint64_t index = in.varint();
    const std::string_view response = in.sized();
    if (!in.ok() || index >= call.entries.size()) return;
    const size_t ahead = std::min(index + kPrefetchDistance, call.entries.size() - 1);
    if (const auto& batch = call.entries[ahead].batch)
      runtime::prefetch_lines(batch.get(), kPrefetchedLines);
    end_batch(call, index, response);
  }
}

void Forwarder::end_all(Call& call, Response response) {
  for (size_t index = 0; index < call.entries.size(); ++index) end_batch(call, index, response);
}

void Forwarder::end_batch(Call& call, size_t index, Response response) {
  auto [batch, claim] = std::move(call.entries[index]);
  if (batch == nullptr) return;
  if (claim == 0) return return_to_sender(std::move(batch), response);
  Call::GroupClaim& shared = call.claims[claim - 1];
  const uint8_t flags = response ? object::ByteReader(*response).byte() : 0;
  if ((flags & kBatchOfOtherTerm) != 0) receipts().distrust(shared.claim);
  const bool is_lost = !response && response.error() == CallFailure::no_response;
  if (is_lost || (flags & kBatchInDoubt) != 0) [[unlikely]] {
    auto recovered = [this, batch = std::move(batch), kept = copy_of(response)](
                         std::optional<coordinator::RecordedReplies> replies) mutable {
      if (replies) batch->set_receipt(*std::move(replies));
      return_to_sender(std::move(batch), view_of(kept));
    };
    receipts().recover(receipts().split(shared.claim, index), std::move(recovered));
  } else {
    return_to_sender(std::move(batch), response);
  }
  if (--shared.open == 0) receipts().close(shared.claim);
}

}  // namespace quorate::redis
