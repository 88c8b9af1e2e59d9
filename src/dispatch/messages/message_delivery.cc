#include "dispatch/messages/message_delivery.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "quorate/dispatch/listeners/tracking.h"
#include "quorate/runtime/log.h"

namespace quorate::redis {
namespace {

constexpr uint64_t kCutOffUs = 3'000'000;
// After a change of the ring has dissolved a group, its last messages count as lost if they take
// longer than this.
constexpr uint64_t kLastRecordUs = 10'000'000;
constexpr std::string_view kTurnsMissing = "the last turns of a coordinator are unknown";

void close_subscribers(ShardEnv& env, std::string_view reason) {
  size_t closed = 0;
  for (const uint64_t id : env.clients().ids()) {
    const ClientState* const client = env.clients().state_of(id);
    if (client == nullptr || !is_subscriber(*client) || env.is_sentinel_for(*client)) continue;
    env.clients().close(id);
    ++closed;
  }
  if (closed == 0) return;
  spdlog::warn("Shard {} has closed {} subscribers, which may have missed messages: {}",
               env.shard(), closed, reason);
}

}  // namespace

ReceiverCounts MessageDelivery::deliver(std::string_view records, Sender sender, uint64_t sent_us) {
  ReceiverCounts counts;
  decode_each<MessageRecord>(records, [&](const MessageRecord& record) {
    const bool has_term = record.source != MessageRecord::Source::no_term;
    if (has_term && !advance(record, sender, sent_us)) return;
    const bool is_adopted =
        sender == Sender::this_node && record.source == MessageRecord::Source::successor;
    if (is_adopted && !record.messages.empty()) adopted_us_ = now_us();
    decode_each<PubsubMessage>(record.messages, [&](const PubsubMessage& message) {
      const bool is_wanted =
          sender == Sender::this_node ||
          (sent_us >= listening_since_us_ && message.kind != PubsubMessage::Kind::local_event);
      const size_t receivers =
          is_wanted ? subscriptions_.publish(message.topic(), message.channel, message.text) : 0;
      if (!has_term) counts.push_back(receivers);
      if (subscriptions_.has_messages()) subscriptions_.deliver();
    });
  });
  return counts;
}

bool MessageDelivery::advance(const MessageRecord& record, Sender sender, uint64_t sent_us) {
  const auto [at, is_first] = cursors_.try_emplace({record.group, record.shard});
  Cursor& cursor = at->second;
  if (!is_first && std::tie(record.term, record.turn) <= std::tie(cursor.term, cursor.turn)) {
    return false;
  }
  const bool is_adopted = record.source == MessageRecord::Source::successor;
  const bool is_new_term = record.term != cursor.term;
  const bool lacks_end = is_new_term && !is_first && cursor.turn != MessageRecord::kEndOfTerm;
  // Only a record that a new leader resends from the previous term is checked for missing
  // predecessors. A leader's own records have sequence numbers in their stream, which show any gap.
  const bool lacks_turns = is_adopted && record.after > (is_new_term ? 0 : cursor.turn);
  if (lacks_end || lacks_turns) report_gap(sent_us, kTurnsMissing);
  // After a failover all client-side caches are invalidated, because the failed leader may not have
  // sent its last invalidations.
  if (is_adopted || lacks_end) invalidate_caches();
  cursor = {record.term, record.turn, sender == Sender::this_node && !is_adopted};
  await_end(record.group, cursor);
  return true;
}

std::string MessageDelivery::own_progress() const {
  constexpr auto kSource = MessageRecord::Source::scheduler;
  std::string records;
  for (const auto& [name, cursor] : cursors_) {
    if (!cursor.is_own || cursor.turn == MessageRecord::kEndOfTerm) continue;
    wire::append(records,
                 MessageRecord{kSource, name.first, name.second, cursor.term, 0, cursor.turn});
  }
  return records;
}

void MessageDelivery::await_end(uint64_t group, Cursor& cursor) {
  const bool is_current = env_.cluster().view().groups().find(group) != nullptr;
  if (is_current || cursor.turn == MessageRecord::kEndOfTerm) return cursor.end_timer.reset();
  if (cursor.end_timer != nullptr) return;
  cursor.end_timer = env_.loop().start_timer(kLastRecordUs, 0, [this, &cursor, from = now_us()] {
    cursor.turn = MessageRecord::kEndOfTerm;
    invalidate_caches();
    report_gap(from, kTurnsMissing);
  });
}

void MessageDelivery::report_gap(uint64_t until_us, std::string_view reason) {
  if (until_us <= listening_since_us_) return;
  invalidate_caches();
  listening_since_us_ = now_us();
  close_subscribers(env_, reason);
  for (unsigned shard = 1; shard < env_.shards(); ++shard) {
    env_.handle(shard).post([reason](ShardEnv& there) { close_subscribers(there, reason); });
  }
}

// Invalidates all keys of tracking clients. It does so in a later task, so that one invalidation
// covers all groups that fail over together.
void MessageDelivery::invalidate_caches() {
  if (std::exchange(is_invalidating_, true)) return;
  env_.loop().post([this] {
    is_invalidating_ = false;
    for (unsigned shard = 0; shard < env_.shards(); ++shard) {
      tracking_.post(shard, [](Tracking& there) {
        if (there.clients() != 0) there.invalidate({.all = true});
      });
    }
  });
}

// A node expects other nodes' messages from when it enters a cluster, or from its start if it has
// seeds. If it cannot reach a majority for kCutOffUs, it reports lost messages.
void MessageDelivery::follow_view(const cluster::ClusterView& view) {
  if (std::exchange(was_alone_, view.alone() && !view.yet_to_join()) && !view.yet_to_join())
    listening_since_us_ = now_us();
  for (auto& [name, cursor] : cursors_) await_end(name.first, cursor);
  const auto responding =
      std::ranges::count_if(view.members(), &cluster::ClusterView::Node::responds);
  if (2 * responding > std::ssize(view.members())) return cut_off_timer_.reset();
  if (cut_off_timer_ != nullptr) return;
  cut_off_timer_ = env_.loop().start_timer(
      kCutOffUs, 0, [this] { report_gap(now_us(), "this node is cut off from the majority"); });
}

}  // namespace quorate::redis
