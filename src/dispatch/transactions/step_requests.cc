#include "dispatch/transactions/step_requests.h"

#include <ranges>
#include <utility>

#include "quorate/engine/dispatch_env.h"
#include "quorate/object/codec.h"

namespace quorate::redis {
namespace {

constexpr const char* kNodeUnreachable =
    "TRYAGAIN a node that coordinates some of the keys cannot be reached";

StepResponse decode_step_response(cluster::PeerCalls::Response bytes) {
  using Participant = TransactionParticipant;
  if (!bytes) {
    const bool lost = bytes.error() == cluster::CallFailure::no_response;
    return {.body = kNodeUnreachable, .lost = lost, .call_failed = true};
  }
  if (bytes->empty()) return {};
  const auto first = static_cast<uint8_t>(bytes->front());
  constexpr uint8_t kFlags = Participant::kPrepared | Participant::kHasMessages;
  return {.outcome = static_cast<Participant::Outcome>(first & ~kFlags),
          .body = std::string(bytes->substr(1)),
          .prepared = (first & Participant::kPrepared) != 0,
          .has_messages = (first & Participant::kHasMessages) != 0};
}

// Sends the request through the local shard with the participant's shard number, because each shard
// has a link only to the same shard of another node. `responded` is posted back to `origin`, so the
// objects that it owns are used only on that thread.
void dispatch_step(DispatchEnv& origin, StepRequest request,
                   std::move_only_function<void(StepResponse)> responded) {
  auto respond = [&loop = origin.loop(),
                  responded = std::move(responded)](cluster::PeerCalls::Response bytes) mutable {
    loop.post([responded = std::move(responded), response = decode_step_response(bytes)]() mutable {
      responded(std::move(response));
    });
  };
  const ShardHandle shard = origin.handle(request.to.shard);
  auto send = [step = std::move(request), respond = std::move(respond)](DispatchEnv& via) mutable {
    if (!step.to.node) {
      const object::NodeId& self = via.shard_cluster()->view()->self_id();
      return via.participant().handle(step.service, self, step.body, std::move(respond));
    }
    via.shard_cluster()->calls().call(*step.to.node, step.service, step.body, step.timeout,
                                      std::move(respond));
  };
  shard.run_or_post(std::move(send));
}

}  // namespace

Destination leader_of_slot(ShardEnv& origin, uint16_t slot) {
  return {origin.shard_cluster()->route(slot, coordinator::Access::change),
          origin.scheduler().shard_of(slot)};
}

std::string step_header(uint64_t transaction_id, uint8_t flags, std::span<const object::Key> keys) {
  std::string step;
  wire::Writer{step}(wire::fixed(transaction_id), flags,
                     keys | std::views::transform(wire::KeyName::of));
  return step;
}

std::string end_step(uint64_t transaction_id) {
  return step_header(transaction_id, TransactionParticipant::kEndBranch);
}

std::string commit_step(uint64_t transaction_id, const TransactionChanges& changes, uint8_t flags) {
  std::string step = step_header(transaction_id, TransactionParticipant::kCommit | flags);
  wire::append(step, changes);
  return step;
}

void send_step(DispatchEnv& origin, StepRequest request) {
  dispatch_step(origin, std::move(request), [](const StepResponse&) {});
}

runtime::Async<StepResponse> call_step(DispatchEnv& origin, StepRequest request) {
  const runtime::Channel<StepResponse> response;
  // A request to a node that is already unreachable fails at once. Calls are cancelled only at the
  // moment when a node is found to have failed, so a later one would wait for its whole timeout.
  if (request.to.node && !origin.shard_cluster()->seems_reachable(*request.to.node)) {
    origin.loop().post([respond = response.sender()]() mutable {
      respond(decode_step_response(std::unexpected(cluster::CallFailure::not_sent)));
    });
  } else {
    dispatch_step(origin, std::move(request), response.sender());
  }
  co_return co_await response;
}

runtime::Async<std::vector<StepResponse>> send_steps(DispatchEnv& origin,
                                                     std::vector<StepRequest> requests) {
  std::vector<runtime::Async<StepResponse>> calls;
  calls.reserve(requests.size());
  for (StepRequest& request : requests) calls.push_back(call_step(origin, std::move(request)));
  return runtime::results_of(std::move(calls));
}

}  // namespace quorate::redis
