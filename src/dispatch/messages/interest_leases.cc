#include "dispatch/messages/interest_leases.h"

#include <algorithm>
#include <utility>

#include "quorate/dispatch/listeners/subscriptions.h"
#include "quorate/dispatch/messages/message.h"

namespace quorate::redis {
namespace {

// The length of a lease, which is the longest that a failed publishing node can delay a SUBSCRIBE.
// The holder counts from its request and stops 2% earlier, because clock rates may differ by 1%.
constexpr uint64_t kInterestLeaseUs = 500'000, kInterestHeldUs = kInterestLeaseUs / 100 * 98;
constexpr uint64_t kInterestRenewalUs = 200'000;
// Leases are renewed only if this node has sent at least this many batches of messages within one
// renewal interval. With fewer, the renewals would cost more traffic than the leases save.
constexpr uint64_t kEntriesPerRenewalMin = 3;

// The properties of a stream entry that decide which nodes need it.
struct EntryTopics {
  std::vector<uint16_t> slots;
  // The entry has messages that a leader has committed with its writes. Every node with any
  // subscriber needs those, or it would report lost messages.
  bool has_effects = false;
  bool concerns_everyone = false;  // The entry is a barrier, or reports the progress of a term.
};

EntryTopics topics_of(std::string_view records) {
  EntryTopics topics;
  topics.concerns_everyone = records.empty();
  decode_each<MessageRecord>(records, [&](const MessageRecord& record) {
    if (record.messages.empty() || record.source == MessageRecord::Source::successor) {
      topics.concerns_everyone = true;
    } else if (record.source == MessageRecord::Source::scheduler) {
      topics.has_effects = true;
    } else {
      decode_each<PubsubMessage>(record.messages, [&](const PubsubMessage& message) {
        topics.slots.push_back(object::key_slot(message.channel));
      });
    }
  });
  return topics;
}

}  // namespace

// While a member does not respond, every message goes to all nodes, so that each of them knows
// which messages that member has missed.
Audience InterestHolder::audience_of(std::string_view records) {
  const cluster::ClusterView& view = env_.cluster().view();
  const EntryTopics topics = topics_of(records);
  if (topics.concerns_everyone ||
      !std::ranges::all_of(view.members(), &cluster::ClusterView::Node::responds)) {
    return Audience::everyone();
  }
  const uint64_t now_us = env_.loop().clock().latest_us();
  renew_if_busy(now_us);
  const auto may_want = [&](const Lease& lease) {
    if (now_us >= lease.until_us) return true;
    const auto is_wanted = [&](uint16_t slot) { return lease.slots->contains(slot); };
    return lease.slots != nullptr &&
           (topics.has_effects || std::ranges::any_of(topics.slots, is_wanted));
  };
  Audience audience;
  size_t nodes = 0;
  for (const cluster::ClusterView::Node& member : view.members()) {
    if (member.id == view.self_id() || !may_want(leases_[member.id])) continue;
    // Send to everyone if half of the nodes want the entry. A long list of recipients is costly,
    // because the dependencies of later entries repeat it.
    if (2 * ++nodes >= view.members().size()) return Audience::everyone();
    audience.add(member.id);
  }
  return audience;
}

void InterestHolder::renew_if_busy(uint64_t now_us) {
  ++entries_;
  const uint64_t elapsed_us = now_us - counted_since_us_;
  if (elapsed_us < kInterestRenewalUs) return;
  counted_since_us_ = now_us;
  if (std::exchange(entries_, 0) < kEntriesPerRenewalMin || elapsed_us > kInterestLeaseUs) return;
  const cluster::ClusterView& view = env_.cluster().view();
  for (const cluster::ClusterView::Node& member : view.members()) {
    if (member.id != view.self_id()) request(member.id, now_us);
  }
}

void InterestHolder::request(const object::NodeId& grantor, uint64_t now_us) {
  auto done = [this, grantor, now_us,
               revocations = leases_[grantor].revocations](const auto& slots) {
    Lease& lease = leases_[grantor];
    if (!slots || lease.revocations != revocations) return;
    lease.until_us = now_us + kInterestHeldUs;
    lease.slots = slots->empty() ? nullptr : std::make_unique<object::SlotSet>(*slots);
  };
  env_.shard_cluster()->calls().call(grantor, InterestRequest(), kInterestLeaseUs, std::move(done));
}

void InterestHolder::give_up(const object::NodeId& grantor) {
  Lease& lease = leases_[grantor];
  lease.until_us = 0;
  ++lease.revocations;
}

InterestGrantor::InterestGrantor(ShardEnv& env, const Subscriptions& subscriptions)
    : env_(env),
      subscriptions_(subscriptions),
      earlier_leases_end_us_(now_us() + kInterestLeaseUs) {
  env.shard_cluster()->calls().serve<InterestRequest>(
      [this](const object::NodeId& from, InterestRequest, auto reply) { serve(from, reply); });
}

void InterestGrantor::serve(const object::NodeId& from, cluster::Responder<object::SlotSet> reply) {
  if (!waiters_.empty()) return reply.refuse();
  object::SlotSet wanted = subscriptions_.slots();
  wanted.add(reserved_);
  Grant& grant = grants_[from];
  grant = {now_us() + kInterestLeaseUs, object::SlotSet::all()};
  grant.omitted.remove(wanted);
  reply(wanted);
}

bool InterestGrantor::receives(const object::SlotSet& slots) const {
  const uint64_t now = now_us();
  return now >= earlier_leases_end_us_ && std::ranges::none_of(grants_, [&](const auto& of) {
           return now < of.second.until_us && of.second.omitted.overlaps(slots);
         });
}

void InterestGrantor::reserve(const object::SlotSet& slots, runtime::Task done) {
  reserved_.add(slots);
  ++reservations_;
  if (receives(slots)) return done();
  waiters_.push_back(std::move(done));
  for (auto& [holder, grant] : grants_) {
    if (grant.is_revoked || now_us() >= grant.until_us || !grant.omitted.overlaps(slots)) continue;
    grant.is_revoked = true;
    revoke(holder, grant.until_us);
  }
  release_waiters();
}

void InterestGrantor::release() {
  QUORATE_ASSERT(reservations_ != 0);
  if (--reservations_ == 0) reserved_ = {};
}

// Asks `holder` to give up its lease. The response erases the grant only if it still expires at
// `until_us`, so that a grant which was made meanwhile is kept.
void InterestGrantor::revoke(const object::NodeId& holder, uint64_t until_us) {
  auto done = [this, holder, until_us](const auto& response) {
    const auto grant = grants_.find(holder);
    if (!response || grant == grants_.end() || grant->second.until_us != until_us) return;
    grants_.erase(grant);
    release_waiters();
  };
  env_.shard_cluster()->calls().call(holder, InterestRevocation(), kInterestLeaseUs,
                                     std::move(done));
}

void InterestGrantor::release_waiters() {
  const uint64_t now = now_us();
  uint64_t end_us = earlier_leases_end_us_;
  for (const auto& [holder, grant] : grants_) {
    if (grant.is_revoked) end_us = std::max(end_us, grant.until_us);
  }
  if (now < end_us) {
    return env_.loop().start_once(expiry_, end_us - now, [this] { release_waiters(); });
  }
  for (runtime::Task& done : std::exchange(waiters_, {})) done();
}

}  // namespace quorate::redis
