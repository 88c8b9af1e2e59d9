#include "quorate/dispatch/messages/outbox.h"

#include <algorithm>
#include <utility>

#include "quorate/engine/shard_env.h"
#include "quorate/runtime/assert.h"

#include "dispatch/messages/broadcast.h"

namespace quorate::redis {

Outbox::Outbox(ShardEnv& env, Sharded<Outbox> all) : env_(env), all_(all) {}

Outbox::~Outbox() = default;

void Outbox::serve_peers(Subscriptions& subscriptions, Sharded<Tracking> tracking) {
  if (env_.shard() != 0) return;
  QUORATE_ASSERT(env_.shard_cluster() != nullptr);
  broadcast_ = std::make_unique<Broadcast>(env_, all_, subscriptions, tracking);
  interest_ = std::make_unique<InterestGrantor>(env_, subscriptions);
}

// When the responding members change, an empty entry tells them of this node's stream. Other
// changes of the view send none, because n nodes would send n² messages for each step of a join.
void Outbox::follow_view() {
  if (broadcast_ == nullptr) return;
  broadcast_->follow_view();
  const auto before = std::exchange(responding_, {});
  if (!env_.clustered()) return;
  for (const cluster::ClusterView::Node& member : env_.cluster().view().members()) {
    if (member.responds()) responding_.emplace_back(member.id, member.epoch);
  }
  std::ranges::sort(responding_);
  if (responding_ != before) open_bundle();
}

unsigned Outbox::needed_copies(coordinator::QuorumChoice quorums) const {
  const cluster::Quorum quorum = quorums.in(env_.cluster().view().quorum());
  return std::min(quorum.write, quorum.replicas / 2 + 1);
}

bool Outbox::receives(const object::SlotSet& slots) const {
  if (env_.shard_cluster() == nullptr || env_.cluster().view().alone()) return true;
  return interest_ != nullptr && interest_->receives(slots);
}

// Shard 0 learns of the new subscription before it runs release(), because the tasks that one shard
// posts arrive in order. So there is no moment in which other nodes may omit these slots.
runtime::Async<void> Outbox::request_messages(object::SlotSet slots, runtime::Task subscribe) {
  const runtime::Signal reserved;
  all_.post(0, [slots, &origin = env_.loop(), signal = reserved.sender()](Outbox& first) {
    first.interest_->reserve(slots, [&origin, signal] { origin.post(signal); });
  });
  co_await reserved;
  subscribe();
  all_.post(0, [](Outbox& first) { first.interest_->release(); });
}

void Outbox::Bundle::seal_messages() {
  if (!messages.empty()) wire::append(records, MessageRecord{.messages = messages});
  messages.clear();
}

Outbox::Bundle& Outbox::open_bundle() {
  constexpr size_t kBundleBytes = size_t{1} << 20;
  const bool has_room =
      !bundles_.empty() &&
      bundles_.back().records.size() + bundles_.back().messages.size() < kBundleBytes;
  return has_room ? bundles_.back() : bundles_.emplace_back();
}

void Outbox::add(const PubsubMessage& message) {
  Bundle& bundle = open_bundle();
  wire::append(bundle.messages, message);
  ++bundle.counted;
  ++added_messages_;
}

void Outbox::add(const MessageRecord& record) {
  QUORATE_ASSERT(record.source != MessageRecord::Source::no_term);
  Bundle& bundle = open_bundle();
  bundle.seal_messages();
  wire::append(bundle.records, record);
}

void Outbox::when_delivered(Delivered done) {
  Bundle& bundle = bundles_.empty() ? open_bundle() : bundles_.back();
  bundle.waiters.push_back({bundle.counted, std::move(done)});
}

bool Outbox::flush() {
  if (bundles_.empty()) [[likely]]
    return false;
  for (Bundle& bundle : std::exchange(bundles_, {})) send(std::move(bundle));
  return true;
}

void Outbox::send(Bundle bundle) {
  bundle.seal_messages();
  waiters_.push_back(std::move(bundle.waiters));
  const auto notify = [this](const Broadcast::Result& result) {
    std::vector<Waiter> waiters = std::move(waiters_.front());
    waiters_.pop_front();
    for (Waiter& waiter : waiters) {
      waiter.done(waiter.counted == 0 ? 0 : result.receivers[waiter.counted - 1], result.nodes);
    }
  };
  if (broadcast_ != nullptr) return broadcast_->send(std::move(bundle.records), notify);
  all_.post(0, [records = std::move(bundle.records), &origin = env_.loop(),
                notify](Outbox& first) mutable {
    first.broadcast_->send(std::move(records), [&origin, notify](auto result) {
      origin.post(std::bind_front(notify, std::move(result)));
    });
  });
}

}  // namespace quorate::redis
