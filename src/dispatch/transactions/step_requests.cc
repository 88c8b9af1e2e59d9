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
void send_step(ShardEngine& origin, const Destination& to, std::string step,
               TransactionParticipant::Responded responded) {
  using Response = TransactionParticipant::Response;
  using Outcome = TransactionParticipant::Outcome;
  ShardEngine& via = origin.engine(to.shard);
  auto respond_at_origin = [&origin = origin.loop(),
                            responded = std::move(responded)](Response response) mutable {
    origin.post([responded = std::move(responded), response = std::move(response)]() mutable {
      responded(response);
    });
  };
  const auto decode = [](std::string_view bytes) {
    if (bytes.empty()) return Response{};
    const auto outcome = static_cast<uint8_t>(bytes.front());
    return Response{.outcome = static_cast<Outcome>(outcome & ~TransactionParticipant::kPrepared),
                    .body = std::string(bytes.substr(1)),
                    .prepared = (outcome & TransactionParticipant::kPrepared) != 0};
  };
  auto send = [&via, to, decode, step = std::move(step),
               respond_at_origin = std::move(respond_at_origin)]() mutable {
    if (!to.node) {
      return via.participant().handle_step(
          via.shard_cluster()->view()->self_id(), step,
          [decode, respond_at_origin = std::move(respond_at_origin)](
              std::string_view response) mutable { respond_at_origin(decode(response)); });
    }
    via.shard_cluster()->calls().call(*to.node, cluster::PeerService::transaction_step, step,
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
  &via == &origin ? send() : via.loop().post(std::move(send));
}

}  // namespace quorate::redis
