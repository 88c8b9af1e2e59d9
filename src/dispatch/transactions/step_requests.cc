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

std::string commit_step(uint64_t operation, const OperationChanges& changes, uint8_t flags) {
  std::string step;
  object::ByteWriter out(step);
  out.fixed64(operation);
  out.byte(HeldParts::kMakes | flags);
  out.varint(0);
  coordinator::encode_changes(changes, out);
  return step;
}

// Every shard has its own way to the same shard of another node. What is kept there owns nothing of
// this one but through the answer, which comes home.
void send_step(ShardEngine& home, const Destination& to, std::string step,
               HeldParts::Answered answered) {
  using Answer = HeldParts::Answer;
  using Outcome = HeldParts::Outcome;
  ShardEngine& there = home.engine(to.shard);
  auto come_home = [&home = home.loop(), answered = std::move(answered)](Answer answer) mutable {
    home.post([answered = std::move(answered), answer = std::move(answer)]() mutable {
      answered(answer);
    });
  };
  const auto read = [](std::string_view bytes) {
    if (bytes.empty()) return Answer{};
    const auto outcome = static_cast<uint8_t>(bytes.front());
    return Answer{.outcome = static_cast<Outcome>(outcome & ~HeldParts::kTried),
                  .body = std::string(bytes.substr(1)),
                  .tried = (outcome & HeldParts::kTried) != 0};
  };
  auto ask = [&there, to, read, step = std::move(step),
              come_home = std::move(come_home)]() mutable {
    if (!to.node) {
      return there.held_parts().take(
          there.shard_cluster()->view()->self_id(), step,
          [read, come_home = std::move(come_home)](std::string_view answer) mutable {
            come_home(read(answer));
          });
    }
    there.shard_cluster()->calls().call(
        *to.node, HeldParts::kService, step, cluster::Patience::while_healthy(kStepAnswerUs),
        [read, come_home = std::move(come_home)](cluster::PeerCalls::Answer answer) mutable {
          if (answer) return come_home(read(*answer));
          const bool lost = answer.error() == cluster::CallFailure::no_answer;
          come_home({.outcome = Outcome::refused,
                     .body = kNodeUnreachable,
                     .lost = lost,
                     .unanswered = true});
        });
  };
  &there == &home ? ask() : there.loop().post(std::move(ask));
}

}  // namespace quorate::redis
