#include "dispatch/transactions/step_requests.h"

#include <string_view>
#include <utility>

#include "quorate/dispatch/engine/shard_engine.h"
#include "quorate/object/codec.h"

namespace quorate::redis {
namespace {

constexpr uint64_t kStepAnswerUs = 5'000'000;
constexpr const char* kNodeUnreachable =
    "TRYAGAIN a node that coordinates some of the keys cannot be reached";

}  // namespace

std::string commit_step(uint64_t operation, const TransactionChanges& changes, uint8_t flags) {
  std::string step;
  object::ByteWriter out(step);
  out.fixed64(operation);
  out.byte(TransactionParticipant::kMakes | flags);
  out.varint(0);
  coordinator::encode_changes(changes, out);
  return step;
}

// Every shard has its own way to the same shard of another node. What is kept there owns nothing of
// this one but through the answer, which comes home.
void send_step(ShardEngine& home, const Destination& to, std::string step,
               TransactionParticipant::Responded answered) {
  using Response = TransactionParticipant::Response;
  using Outcome = TransactionParticipant::Outcome;
  ShardEngine& there = home.engine(to.shard);
  auto come_home = [&home = home.loop(), answered = std::move(answered)](Response answer) mutable {
    home.post([answered = std::move(answered), answer = std::move(answer)]() mutable {
      answered(answer);
    });
  };
  const auto read = [](std::string_view bytes) {
    if (bytes.empty()) return Response{};
    const auto outcome = static_cast<uint8_t>(bytes.front());
    return Response{.outcome = static_cast<Outcome>(outcome & ~TransactionParticipant::kTried),
                    .body = std::string(bytes.substr(1)),
                    .tried = (outcome & TransactionParticipant::kTried) != 0};
  };
  auto ask = [&there, to, read, step = std::move(step),
              come_home = std::move(come_home)]() mutable {
    if (!to.node) {
      return there.participant().take(
          there.shard_cluster()->view()->self_id(), step,
          [read, come_home = std::move(come_home)](std::string_view answer) mutable {
            come_home(read(answer));
          });
    }
    there.shard_cluster()->calls().call(
        *to.node, cluster::PeerService::transaction_step, step,
        cluster::CallTimeout::while_healthy(kStepAnswerUs),
        [read, come_home = std::move(come_home)](cluster::PeerCalls::Response answer) mutable {
          if (answer) return come_home(read(*answer));
          const bool lost = answer.error() == cluster::CallFailure::no_response;
          come_home({.outcome = Outcome::refused,
                     .body = kNodeUnreachable,
                     .lost = lost,
                     .unanswered = true});
        });
  };
  &there == &home ? ask() : there.loop().post(std::move(ask));
}

}  // namespace quorate::redis
