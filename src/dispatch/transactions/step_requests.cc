#include "dispatch/transactions/step_requests.h"

#include <string_view>
#include <utility>

#include "quorate/dispatch/engine/shard_engine.h"
#include "quorate/object/codec.h"

namespace quorate::redis {
namespace {

constexpr uint64_t kStepTimeoutUs = 5'000'000;
constexpr const char* kNodeUnreachable =
    "TRYAGAIN a node that coordinates some of the keys cannot be reached";

}  // namespace

Destination coordinator_of_slot(ShardEngine& origin, uint16_t slot) {
  return {origin.shard_cluster()->route(slot, coordinator::Access::change),
          origin.coordinator().shard_of(slot)};
}

std::string end_step(uint64_t transaction_id) {
  std::string step;
  object::ByteWriter out(step);
  out.fixed64(transaction_id);
  out.byte(TransactionParticipant::kEndBranch);
  out.varint(0);
  return step;
}

std::string commit_step(uint64_t transaction_id, const TransactionChanges& changes, uint8_t flags) {
  std::string step;
  object::ByteWriter out(step);
  out.fixed64(transaction_id);
  out.byte(TransactionParticipant::kCommit | flags);
  out.varint(0);
  coordinator::encode_changes(changes, out);
  return step;
}

// Each shard has its own link to the same shard of another node, so the step travels through the
// local shard with the participant's number. That shard owns objects of the origin only through
// `responded`, which is posted back to the origin.
void send_step(ShardEngine& origin, StepRequest request,
               TransactionParticipant::Responded responded) {
  using Response = TransactionParticipant::Response;
  using Outcome = TransactionParticipant::Outcome;
  const ShardHandle shard = origin.engine(request.to.shard);
  auto respond_at_origin = [&origin = origin.loop(),
                            responded = std::move(responded)](Response response) mutable {
    origin.post([responded = std::move(responded), response = std::move(response)]() mutable {
      responded(std::move(response));
    });
  };
  const auto decode = [](std::string_view bytes) {
    if (bytes.empty()) return Response{};
    const auto outcome = static_cast<uint8_t>(bytes.front());
    using Flags = TransactionParticipant;
    return Response{
        .outcome = static_cast<Outcome>(outcome & ~(Flags::kPrepared | Flags::kHasMessages)),
        .body = std::string(bytes.substr(1)),
        .prepared = (outcome & Flags::kPrepared) != 0,
        .has_messages = (outcome & Flags::kHasMessages) != 0};
  };
  auto send = [decode, request = std::move(request),
               respond_at_origin = std::move(respond_at_origin)](ShardEngine& via) mutable {
    if (!request.to.node) {
      return via.participant().handle(
          request.service, via.shard_cluster()->view()->self_id(), request.body,
          [decode, respond_at_origin = std::move(respond_at_origin)](
              std::string_view response) mutable { respond_at_origin(decode(response)); });
    }
    via.shard_cluster()->calls().call(*request.to.node, request.service, request.body,
                                      cluster::CallTimeout::while_working(kStepTimeoutUs),
                                      [decode, respond_at_origin = std::move(respond_at_origin)](
                                          cluster::PeerCalls::Response response) mutable {
                                        if (response) return respond_at_origin(decode(*response));
                                        const bool lost =
                                            response.error() == cluster::CallFailure::no_response;
                                        respond_at_origin({.outcome = Outcome::refused,
                                                           .body = kNodeUnreachable,
                                                           .lost = lost,
                                                           .call_failed = true});
                                      });
  };
  if (shard.is_own()) {
    send(origin);
  } else {
    shard.post(std::move(send));
  }
}

runtime::Async<TransactionParticipant::Response> call_step(ShardEngine& origin,
                                                           StepRequest request) {
  const runtime::Channel<TransactionParticipant::Response> response;
  send_step(origin, std::move(request), response.sender());
  co_return co_await response;
}

runtime::Async<std::vector<TransactionParticipant::Response>> send_steps(
    ShardEngine& origin, std::vector<StepRequest> requests) {
  std::vector<runtime::Async<TransactionParticipant::Response>> calls;
  calls.reserve(requests.size());
  for (StepRequest& request : requests) calls.push_back(call_step(origin, std::move(request)));
  return runtime::results_of(std::move(calls));
}

}  // namespace quorate::redis
