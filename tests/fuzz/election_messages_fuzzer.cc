// The input is decoded as each message of an election, as the keys of a tail, as intents and as a
// TurnHistory. Nothing may crash, and a message that decodes must be the same after it is encoded
// and decoded again.
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "coordinator/election/election_messages.h"
#include "coordinator/election/election_plan.h"
#include "coordinator/election/tail.h"
#include "fuzz/require.h"

namespace election_messages_fuzzer {

namespace object = quorate::object;
namespace redis = quorate::redis;
namespace wire = quorate::wire;
namespace coordinator = quorate::coordinator;
using quorate::coordinator::ReceiptLog;
using quorate::coordinator::RecordedReplies;
using quorate::coordinator::TailKeys;
using quorate::coordinator::TurnHeader;
using quorate::coordinator::Vote;

template <class Message>
void check_round_trip(std::string_view input) {
  const auto message = wire::decode<Message>(input);
  if (!message) return;
  const std::string encoded = wire::encode(*message);
  const auto again = wire::decode<Message>(encoded);
  redis::require(again && wire::encode(*again) == encoded);
}

template <class... Requests>
void check_requests(std::string_view input) {
  (check_round_trip<coordinator::InGroup<Requests>>(input), ...);
}

int test_one_input(const uint8_t* data, size_t size) {
  const std::string_view input(reinterpret_cast<const char*>(data), size);
  check_requests<coordinator::VoteRequest, coordinator::ShareRequest, coordinator::InstallRequest,
                 coordinator::ReceiptRequest, coordinator::TermRequest, coordinator::BarrierRequest,
                 coordinator::ClosureRequest>(input);
  check_round_trip<coordinator::ReceiptResponse>(input);
  const std::vector<object::NodeId> voters{{1}, {2}, {3}};
  if (auto vote = wire::decode<Vote>(input)) {
    vote->voter = voters[1];
    const auto again = wire::decode<Vote>(wire::encode(*vote));
    redis::require(again && again->hard_state == vote->hard_state && again->tail == vote->tail);
    const std::vector<Vote> votes{{voters[0], true, {}, false, {}}, *vote};
    const auto plan = plan_election(votes, {2, 3});
    redis::require(!plan || !vote->hard_state.torn || !vote->has_tail || plan->adopted.empty());
  }
  quorate::storage::IntentTable intents({.shards = 1, .databases = 16});
  if (intents.apply(input)) {
    const std::string saved = intents.encoded([](const auto&) { return true; });
    quorate::storage::IntentTable again({.shards = 1, .databases = 16});
    redis::require(again.apply(saved) && again.all() == intents.all());
  }
  if (quorate::storage::TurnHistory history; history.replay(input)) {
    quorate::storage::TurnHistory again;
    redis::require(again.replay(history.encoded()) && again.encoded() == history.encoded());
  }
  ReceiptLog log;
  log.append(1, 0, input);
  RecordedReplies replies;
  redis::require((log.find(object::ByteReader(input).fixed64(), 1, replies) == 0) ==
                 replies.empty());
  object::ByteReader in(input);
  const TurnHeader header = wire::read<TurnHeader>(in);
  TailKeys keys;
  if (in.ok() && keys.add(header.keys.value_or(""), {.shards = 1, .databases = 16})) {
    for (const TailKeys::Name& key : keys.strict) {
      redis::require(keys.slots.contains(key.slot));
    }
  }
  return 0;
}

}  // namespace election_messages_fuzzer
