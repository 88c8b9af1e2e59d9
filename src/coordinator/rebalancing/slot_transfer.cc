#include "quorate/coordinator/rebalancing/slot_transfer.h"

#include <algorithm>
#include <utility>

#include "quorate/object/codec.h"
#include "quorate/runtime/log.h"

namespace quorate::coordinator {

using cluster::ClusterView;
using cluster::MemberStatus;
using object::NodeId;

SlotTransfer::SlotTransfer(Parts parts, unsigned shard, unsigned shards)
    : parts_(std::move(parts)), shard_(shard), shards_(shards) {
  parts_.calls.serve(cluster::PeerService::confirm_stage,
                     [this](const NodeId&, std::string_view body, cluster::PeerCalls::Reply reply) {
                       serve(body, reply);
                     });
}

void SlotTransfer::serve(std::string_view body, cluster::PeerCalls::Reply reply) {
  object::ByteReader in(body);
  const uint64_t digest = in.fixed64();
  if (!in.finished()) return;  // the request times out at its sender
  const bool all_here = progress_.stage == Stage::none || progress_.stage == Stage::done;
  const bool confirms =
      view_ != nullptr && view_->ring_digest() == digest && all_here && parts_.changes_delivered();
  reply.with_byte(confirms);
}

void SlotTransfer::set_view(std::shared_ptr<const ClusterView> view) {
  const auto before = std::exchange(view_, std::move(view));
  const bool was_in_charge = in_charge_;
  in_charge_ = view_->mover() != ClusterView::kNobody &&
               view_->member(view_->mover()).move_driver == view_->self_id();
  const bool same_ring = before != nullptr && before->ring_digest() == view_->ring_digest();
  if (same_ring && was_in_charge == in_charge_) return check_members();
  ++attempt_;
  progress_ = {.failed = progress_.failed};
  pulling_.end();
  retry_.reset();
  has_own_ = !view_->handing_over();
  if (in_charge_ && has_own_) return begin();
  // By the handover, all members have confirmed the join or leave.
  if (view_->handing_over() && view_->self() != ClusterView::kNobody) pull_slots();
}

// ---- confirming the ring

void SlotTransfer::begin() {
  progress_.stage = Stage::confirming;
  confirmed_.clear();
  requested_.clear();
  check_members();
}

// A dead member that is being removed need not confirm. Its connections are refused
// (ShardCluster::judge) until it has come back and learned of its removal.
void SlotTransfer::check_members() {
  if (progress_.stage != Stage::confirming) return;
  unconfirmed_.clear();
  for (const ClusterView::Node& node : view_->members()) {
    const bool other = node.id != view_->self_id();
    const bool is_confirmed = std::ranges::contains(confirmed_, node.id);
    const bool holds = node.status != MemberStatus::joining && !node.removed();
    if (other && !is_confirmed && holds) unconfirmed_.push_back(node.id);
  }
  if (unconfirmed_.empty()) return all_confirmed();
  confirm();
}

void SlotTransfer::confirm() {
  std::string request;
  object::ByteWriter(request).fixed64(view_->ring_digest());
  for (const NodeId& member : std::vector(unconfirmed_)) {
    if (std::ranges::contains(requested_, member)) continue;
    requested_.push_back(member);
    parts_.calls.call(member, cluster::PeerService::confirm_stage, request, kRetryUs * 10,
                      [this, member, attempt = attempt_](cluster::PeerCalls::Response response) {
                        if (!is_current(attempt)) return;
                        confirmed(member, response && *response == std::string_view("\1", 1));
                      });
  }
}

void SlotTransfer::confirmed(const NodeId& member, bool has_confirmed) {
  std::erase(requested_, member);
  if (!has_confirmed) return retry_later();
  std::erase(unconfirmed_, member);
  confirmed_.push_back(member);
  if (unconfirmed_.empty() && progress_.stage == Stage::confirming) all_confirmed();
}

void SlotTransfer::all_confirmed() {
  if (view_->handing_over()) return finish();
  pull_slots();
}

void SlotTransfer::pull_slots() {
  progress_.stage = Stage::electing;
  retries_ = 0;
  waiting_.clear();
  failed_.clear();
  pulls_in_flight_ = 0;
  for (const uint16_t slot : object::slots_of_shard(shard_, shards_)) {
    if (lacks(slot)) waiting_.push_back(slot);
  }
  progress_.slots = waiting_.size();
  if (view_->handing_over() && !parts_.has_handed_over()) return retry_later();
  progress_.stage = Stage::pulling;
  if (!waiting_.empty()) pulling_.expect(waiting_.size());
  start_slots();
}

// ---- slots

// Returns the replicas that the slot had before the join or leave.
std::span<const ClusterView::Place> SlotTransfer::holders(uint16_t slot) const {
  return view_->handing_over() ? view_->other_list(slot) : view_->preference_list(slot);
}

bool SlotTransfer::lacks(uint16_t slot) const {
  const auto before = holders(slot);
  return view_->holds(slot, view_->self()) && !std::ranges::contains(before, view_->self());
}

// An impaired node can still send slots. Each slot starts with a different source, to spread the
// load.
std::vector<NodeId> SlotTransfer::sources_of(uint16_t slot) const {
  std::vector<NodeId> sources;
  for (const ClusterView::Place place : holders(slot)) {
    const ClusterView::Node& node = view_->member(place);
    if (node.responds() && !node.removed()) sources.push_back(node.id);
  }
  if (sources.empty()) return sources;
  std::ranges::rotate(sources, sources.begin() + slot % std::ssize(sources));
  return sources;
}

// Any N - W + 1 replicas have all writes that have W copies. What only removed replicas had is
// given up with them.
size_t SlotTransfer::sources_needed(uint16_t slot) const {
  const auto remains = [this](ClusterView::Place place) { return !view_->member(place).removed(); };
  const auto remaining = static_cast<size_t>(std::ranges::count_if(holders(slot), remains));
  return std::min<size_t>(view_->quorum().replicas - view_->quorum().write + 1, remaining);
}

void SlotTransfer::start_slots() {
  if (std::exchange(starting_, true)) return;  // reentered by a pull that failed at once
  while (pulls_in_flight_ < kAtATimeMax && !waiting_.empty()) {
    const uint16_t slot = waiting_.front();
    waiting_.pop_front();
    ++pulls_in_flight_;
    std::vector<NodeId> sources = sources_of(slot);
    const size_t needed = sources_needed(slot);
    if (sources.size() < needed || holders(slot).empty()) {
      pulled(slot, runtime::fail("too few of the nodes that hold it can be reached"));
      continue;
    }
    if (sources.empty()) {
      pulled(slot, {});  // All its replicas were removed, so the slot begins empty.
      continue;
    }
    // A previous replica sends nothing of a slot in which its tail was not adopted.
    const bool has_spare_source = sources.size() > needed;
    if (retries_ != 0 && has_spare_source && view_->handing_over() && view_->has_elections()) {
      sources.erase(sources.begin() + static_cast<ptrdiff_t>(retries_ % sources.size()));
    }
    parts_.puller.pull(slot, std::move(sources),
                       [this, slot, attempt = attempt_](const runtime::Status& status) {
                         if (is_current(attempt)) pulled(slot, status);
                       });
  }
  starting_ = false;
  const bool all = pulls_in_flight_ == 0 && waiting_.empty() && failed_.empty();
  if (all && progress_.stage == Stage::pulling) finish();
}

void SlotTransfer::pulled(uint16_t slot, const runtime::Status& status) {
  --pulls_in_flight_;
  if (status) {
    ++progress_.pulled;
    pulling_.advance(1);
  } else {
    if (progress_.failed++ == 0) {
      spdlog::warn("Slot {} cannot be taken over yet: {}", slot, status.error().message);
    }
    failed_.push_back(slot);
    retry_later();
  }
  start_slots();
}

void SlotTransfer::finish() {
  if (in_charge_ && !std::exchange(has_own_, true)) return begin();
  progress_.stage = Stage::done;
  if (in_charge_ && parts_.done) parts_.done(view_->ring_digest());
}

void SlotTransfer::retry_later() {
  parts_.loop.start_once(retry_, kRetryUs, [this] {
    if (progress_.stage == Stage::confirming) return confirm();
    if (progress_.stage == Stage::electing) return pull_slots();
    ++retries_;
    for (const uint16_t slot : std::exchange(failed_, {})) waiting_.push_back(slot);
    start_slots();
  });
}

}  // namespace quorate::coordinator
