#include "quorate/coordinator/reads/read_lease_grantor.h"

#include <algorithm>
#include <utility>

#include "quorate/runtime/assert.h"
#include "quorate/runtime/mutants.h"
#include "quorate/storage/store/consensus/election_store.h"

#include "coordinator/reads/read_lease_messages.h"

namespace quorate::coordinator {
namespace {

using cluster::ClusterView;
using object::NodeId;
using runtime::Mutant;

// Holders learn of a commit with the next changes, or from a separate notice after this delay.
constexpr uint64_t kCommitNoticeUs = 1'000;
constexpr uint64_t kRevokeAgainUs = 20'000;

}  // namespace

// Lease numbers start at a random value, so that those from before a restart never match.
ReadLeaseGrantor::ReadLeaseGrantor(const ReadLeaseParts& parts)
    : parts_(parts), last_term_(parts.random.next() >> 1) {
  parts_.calls.serve<LeaseRequest>(std::bind_front(&ReadLeaseGrantor::serve, this));
}

void ReadLeaseGrantor::set_view(std::shared_ptr<const ClusterView> view) {
  const auto before = std::exchange(view_, std::move(view));
  if (before == nullptr) {
    for (const ClusterView::Node& node : view_->members()) {
      if (node.id != view_->self_id()) extend(node.id);
    }
    return fence();
  }
  const auto loses_slots = [this](const auto& holder) {
    return !view_->self_leads(holder.second.slots);
  };
  const bool same_quorums =
      allows_read_leases(*view_) && view_->ring_digest() == before->ring_digest();
  if (!same_quorums || std::ranges::any_of(holders_, loses_slots)) fence();
}

void ReadLeaseGrantor::set_enabled(bool enabled) {
  enabled_ = enabled;
  if (!enabled) revoke_all();
}

// ---- granting

void ReadLeaseGrantor::serve(const NodeId& from, const LeaseRequest& request,
                             cluster::Responder<LeaseResponse> reply) {
  LeaseResponse response;
  if (find(from, request.released_term) != nullptr) end_term(from);
  if (request.released_term != 0) return reply(response);
  if (!may_grant(from, request)) {
    revoke(from);
    return reply(response);
  }
  pull(from, grantable(from, request.differing));
  Holder& holder = extend(from);
  const object::ActorId actor = parts_.store.shape().actor;
  grantable(from, request.wanted).for_each([&](uint16_t slot) {
    const object::CausalContext clock = parts_.store.clocks().clock(slot);
    const object::Dot last{actor, clock.last(actor)};
    response.slots.push_back({slot, last.n, clock_digest(clock, last, parts_.actors)});
    holder.slots.add(slot);
  });
  response.term = holder.term;
  response.sequence = parts_.replicator.turn_of_last_change();
  response.committed = holder.notified = committed();
  response.actor = *parts_.actors.actor(actor);
  reply(response);
}

bool ReadLeaseGrantor::may_grant(const NodeId& to, const LeaseRequest& request) const {
  if (!enabled_ || fenced_ || view_ == nullptr || !allows_read_leases(*view_)) return false;
  const auto holder = holders_.find(to);
  return request.ring_digest == view_->ring_digest() && view_->is_healthy(to) &&
         (holder == holders_.end() || !holder->second.revoked) && !parts_.catch_up.behind() &&
         (parts_.replicator.keeps_up(to) || runtime::mutant(runtime::Mutant::slow_holder_kept));
}

object::SlotSet ReadLeaseGrantor::grantable(const NodeId& to, object::SlotSet slots) const {
  slots.keep(parts_.settled.all());
  slots.remove(pulling_);
  const ClusterView::Place place = view_->find(to);
  object::SlotSet shared;
  slots.for_each([&](uint16_t slot) {
    // Grant no lease on a slot with a prepared transaction, because the replica may have missed the
    // prepare record (intent), which tells it which keys not to read.
    if (parts_.store.elections().intents().has_intent_in(slot)) return;
    if (view_->holds(slot, place) && !parts_.store.damage().is_damaged(slot)) shared.add(slot);
  });
  return shared;
}

// Pulls the slots in which the replica has changes that this node lacks, as after a failover.
void ReadLeaseGrantor::pull(const NodeId& from, const object::SlotSet& slots) {
  pulling_.add(slots);
  slots.for_each([&](uint16_t slot) {
    parts_.puller.pull(slot, from, [this, slot](const runtime::Status&) { pulling_.remove(slot); });
  });
}

ReadLeaseGrantor::Holder& ReadLeaseGrantor::extend(const NodeId& node) {
  Holder& holder = holders_[node];
  if (holder.term == 0) {
    holder.term = ++last_term_;
    if (!runtime::mutant(Mutant::commit_without_holders)) {
      parts_.replicator.set_lease_holder(node, true);
    }
  }
  // The lease must not end here before it ends at the holder. Timers count from the start of this
  // pass of the event loop, which may precede the holder's request, so add the time since then.
  const runtime::Clock& clock = parts_.loop.clock();
  const uint64_t late_us = clock.latest_us() - clock.monotonic_us();
  holder.expiry = parts_.loop.start_timer(kReadLeaseUs + late_us, 0, [this, node] {
    const auto timer = std::move(holders_.at(node).expiry);
    end_term(node);
  });
  return holder;
}

ReadLeaseGrantor::Holder* ReadLeaseGrantor::find(const NodeId& node, uint64_t term) {
  const auto at = holders_.find(node);
  return at != holders_.end() && at->second.term == term ? &at->second : nullptr;
}

void ReadLeaseGrantor::end_term(const NodeId& node) {
  QUORATE_ASSERT(holders_.contains(node));
  holders_.erase(node);
  if (holders_.empty()) fenced_ = false;
  parts_.replicator.set_lease_holder(node, false);
}

// ---- revoking

void ReadLeaseGrantor::merged(uint16_t slot) {
  if (fenced_ || runtime::mutant(Mutant::grantor_merges_silently)) return;
  const auto has_slot = [slot](const auto& holder) { return holder.second.slots.contains(slot); };
  if (std::ranges::any_of(holders_, has_slot)) fence();
}

void ReadLeaseGrantor::fence() {
  fenced_ = !holders_.empty();
  revoke_all();
}

void ReadLeaseGrantor::revoke_all() {
  for (const auto& [node, holder] : holders_) revoke(node);
}

void ReadLeaseGrantor::revoke(const NodeId& node) {
  const auto at = holders_.find(node);
  if (at == holders_.end() || std::exchange(at->second.revoked, true)) return;
  if (!at->second.slots.empty()) ++revocations_;
  send_revocation(node, at->second.term);
}

// Sends the revocation, and repeats it until the holder responds or its lease expires. It is safe
// to call while iterating over holders_, because a call that fails at once erases no holder.
void ReadLeaseGrantor::send_revocation(const NodeId& node, uint64_t term) {
  auto done = [this, node, term](const auto& response) {
    Holder* const holder = find(node, term);
    if (holder == nullptr) return;
    if (response) return end_term(node);
    parts_.loop.start_once(holder->retry, kRevokeAgainUs,
                           [this, node, term] { send_revocation(node, term); });
  };
  parts_.calls.call(node, LeaseNotice{LeaseNotice::Kind::revoke}, kReadLeaseUs, std::move(done));
}

// ---- commits

// Returns the lease id and the commit index to send with a log entry. For a revoked holder the
// commit index no longer advances, because that holder may lack changes from other nodes.
LeaseStamp ReadLeaseGrantor::stamp(const NodeId& holder, uint64_t turn) {
  Holder& to = holders_.at(holder);
  if (!to.revoked) to.notified = committed();
  return {to.term, turn, to.notified};
}

void ReadLeaseGrantor::notify_commit() {
  const uint64_t sequence = committed();
  for (auto& [node, holder] : holders_) {
    if (holder.revoked || holder.notified >= sequence) continue;
    holder.notified = sequence;
    parts_.calls.call(node, LeaseNotice{LeaseNotice::Kind::commit, holder.term, sequence},
                      kReadLeaseUs, [](const auto&) {});
  }
}

void ReadLeaseGrantor::end_turn() {
  const uint64_t sequence = committed();
  const auto needs_notice = [sequence](const auto& holder) {
    return !holder.second.revoked && holder.second.notified < sequence;
  };
  if (commit_timer_ == nullptr && std::ranges::any_of(holders_, needs_notice)) {
    parts_.loop.start_once(commit_timer_, kCommitNoticeUs, [this] { notify_commit(); });
  }
  std::erase_if(waiters_, [this](Waiter& waiter) {
    if (must_wait(waiter.turn)) return false;
    parts_.loop.post(std::move(waiter.task));
    return true;
  });
}

// ---- waiting for holders

void ReadLeaseGrantor::after_holders(uint64_t turn, runtime::Task task) {
  if (!must_wait(turn)) return task();
  waiters_.push_back({turn, std::move(task)});
}

}  // namespace quorate::coordinator
