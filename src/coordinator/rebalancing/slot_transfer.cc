#include "quorate/coordinator/rebalancing/slot_transfer.h"

#include <algorithm>
#include <spdlog/spdlog.h>
#include <utility>

#include "quorate/object/codec.h"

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
  if (!in.finished()) return;  // its deadline tells the asker
  const bool all_here = progress_.stage == Stage::none || progress_.stage == Stage::done;
  const bool along =
      view_ != nullptr && view_->ring_digest() == digest && all_here && parts_.at_rest();
  const char byte = along ? 1 : 0;
  reply({&byte, 1});
}

void SlotTransfer::set_view(std::shared_ptr<const ClusterView> view) {
  const auto before = std::exchange(view_, std::move(view));
  const bool conducted = std::exchange(conducts_, coordinates_stages());
  const bool same_ring = before != nullptr && before->ring_digest() == view_->ring_digest();
  if (same_ring && conducted == conducts_) return look_again();
  ++attempt_;
  progress_ = {.failed = progress_.failed};
  pulling_.end();
  retry_.reset();
  has_own_ = view_->mover() == view_->self() || !view_->handing_over();
  if (coordinates_stages() && has_own_) return begin();
  // All go along with the joining or leaving by now.
  if (view_->handing_over() && view_->self() != ClusterView::kNobody) pull_slots();
}

bool SlotTransfer::coordinates_stages() const {
  return view_->mover() != ClusterView::kNobody &&
         view_->member(view_->mover()).conductor == view_->self_id();
}

// ---- members that go along

void SlotTransfer::begin() {
  progress_.stage = Stage::confirming;
  along_.clear();
  asked_.clear();
  note_unconfirmed();
  if (unconfirmed_.empty()) return all_confirmed();
  confirm();
}

// A dead member that is being removed need not go along: it is refused (ShardCluster::judge) until
// it has come back and knows of this.
void SlotTransfer::note_unconfirmed() {
  unconfirmed_.clear();
  for (const ClusterView::Node& node : view_->members()) {
    const bool other = node.id != view_->self_id();
    const bool is_along = std::ranges::find(along_, node.id) != along_.end();
    const bool holds = node.status != MemberStatus::joining && !node.removed();
    if (other && !is_along && holds) unconfirmed_.push_back(node.id);
  }
}

void SlotTransfer::look_again() {
  if (progress_.stage != Stage::confirming) return;
  note_unconfirmed();
  unconfirmed_.empty() ? all_confirmed() : confirm();
}

void SlotTransfer::confirm() {
  std::string question;
  object::ByteWriter(question).fixed64(view_->ring_digest());
  for (const NodeId& member : std::vector(unconfirmed_)) {
    if (std::ranges::find(asked_, member) != asked_.end()) continue;
    asked_.push_back(member);
    parts_.calls.call(member, cluster::PeerService::confirm_stage, question, kRetryUs * 10,
                      [this, member, attempt = attempt_](cluster::PeerCalls::Response answer) {
                        if (!is_current(attempt)) return;
                        confirmed(member, answer && *answer == std::string_view("\1", 1));
                      });
  }
}

void SlotTransfer::confirmed(const NodeId& member, bool goes_along) {
  std::erase(asked_, member);
  if (!goes_along) return retry_later();
  std::erase(unconfirmed_, member);
  along_.push_back(member);
  if (unconfirmed_.empty() && progress_.stage == Stage::confirming) all_confirmed();
}

void SlotTransfer::all_confirmed() {
  if (view_->handing_over()) return finish();
  pull_slots();
}

void SlotTransfer::pull_slots() {
  progress_.stage = Stage::pulling;
  waiting_.clear();
  failed_.clear();
  under_way_ = 0;
  for (unsigned number = shard_; number < object::kSlots; number += shards_) {
    const auto slot = static_cast<uint16_t>(number);
    if (lacks(slot)) waiting_.push_back(slot);
  }
  progress_.slots = waiting_.size();
  if (!waiting_.empty()) pulling_.expect(waiting_.size());
  start_slots();
}

// ---- slots

// Of a slot, those that held it before the member came.
std::span<const ClusterView::Place> SlotTransfer::holders(uint16_t slot) const {
  return view_->handing_over() ? view_->other_list(slot) : view_->preference_list(slot);
}

bool SlotTransfer::lacks(uint16_t slot) const {
  const auto before = holders(slot);
  return view_->holds(slot, view_->self()) &&
         std::ranges::find(before, view_->self()) == before.end();
}

// An impaired node can still send. Different slots begin with different ones, so that all do.
std::vector<NodeId> SlotTransfer::sources_of(uint16_t slot) const {
  std::vector<NodeId> sources;
  for (const ClusterView::Place place : holders(slot)) {
    const ClusterView::Node& node = view_->member(place);
    if (node.answers()) sources.push_back(node.id);
  }
  if (sources.empty()) return sources;
  std::ranges::rotate(sources, sources.begin() + slot % std::ssize(sources));
  return sources;
}

void SlotTransfer::start_slots() {
  if (std::exchange(starting_, true)) return;  // a slot has failed at once: the loop goes on
  while (under_way_ < kAtATimeMax && !waiting_.empty()) {
    const uint16_t slot = waiting_.front();
    waiting_.pop_front();
    ++under_way_;
    std::vector<NodeId> sources = sources_of(slot);
    const cluster::Quorum& quorum = view_->quorum();
    if (sources.size() + quorum.write <= quorum.replicas) {
      pulled(slot, runtime::fail("too few of the nodes that hold it can be reached"));
      continue;
    }
    parts_.puller.pull(slot, std::move(sources),
                       [this, slot, attempt = attempt_](const runtime::Status& status) {
                         if (is_current(attempt)) pulled(slot, status);
                       });
  }
  starting_ = false;
  const bool all = under_way_ == 0 && waiting_.empty() && failed_.empty();
  if (all && progress_.stage == Stage::pulling) finish();
}

void SlotTransfer::pulled(uint16_t slot, const runtime::Status& status) {
  --under_way_;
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
  if (coordinates_stages() && !std::exchange(has_own_, true)) return begin();
  progress_.stage = Stage::done;
  if (coordinates_stages() && parts_.done) parts_.done(view_->ring_digest());
}

void SlotTransfer::retry_later() {
  if (retry_ != nullptr) return;
  retry_ = parts_.loop.start_timer(kRetryUs, 0, [this] {
    const auto timer = std::move(retry_);
    if (progress_.stage == Stage::confirming) return confirm();
    for (const uint16_t slot : std::exchange(failed_, {})) waiting_.push_back(slot);
    start_slots();
  });
}

}  // namespace quorate::coordinator
