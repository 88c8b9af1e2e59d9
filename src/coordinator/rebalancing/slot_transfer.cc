#include "quorate/coordinator/rebalancing/slot_transfer.h"

#include <algorithm>
#include <utility>

#include "quorate/runtime/log.h"

namespace quorate::coordinator {

namespace {

// The interval at which rebalancing checks whether the elections have ended and the changes are
// delivered. It is short, because both are quick, and there are no read leases during rebalancing.
constexpr uint64_t kPollUs = 20'000;
constexpr uint64_t kRoundPauseUs = 100'000;

}  // namespace

using cluster::ClusterView;
using object::NodeId;

SlotTransfer::SlotTransfer(Parts parts, unsigned shard, unsigned shards)
    : parts_(std::move(parts)), shard_(shard), shards_(shards) {}

void SlotTransfer::set_view(std::shared_ptr<const ClusterView> view) {
  const auto before = std::exchange(view_, std::move(view));
  if (before != nullptr && before->ring_digest() == view_->ring_digest()) return;
  ++attempt_;
  progress_ = {.failed = progress_.failed};
  pulling_.end();
  retry_.reset();
  next_round_.reset();
  delivery_poll_.reset();
  pulls_in_flight_ = 0;
  last_round_us_ = UINT64_MAX;
  waiting_.clear();
  failed_.clear();
  if (view_->is_moving()) begin_round();
}

// Whether this node must pull the slot. At first that is so if it gains the slot. In the handover
// (the last stage of rebalancing) every new replica pulls if the slot's replicas or quorums change,
// so that any majority of the new replicas has all writes.
bool SlotTransfer::lacks(uint16_t slot) const {
  const auto source = view_->source_list(slot), target = view_->target_list(slot);
  if (!std::ranges::contains(target, view_->self())) return false;
  if (!view_->handing_over()) return !std::ranges::contains(source, view_->self());
  return view_->source_quorum() != view_->quorum() || !std::ranges::is_permutation(source, target);
}

void SlotTransfer::begin_round() {
  if (view_->handing_over() && !parts_.has_handed_over()) {
    progress_.stage = Stage::electing;
    return parts_.loop.start_once(next_round_, kPollUs, [this] { begin_round(); });
  }
  for (const uint16_t slot : object::slots_of_shard(shard_, shards_)) {
    if (lacks(slot)) waiting_.push_back(slot);
  }
  if (progress_.stage < Stage::pulling) {
    progress_.stage = Stage::pulling;
    progress_.slots = waiting_.size();
    if (!waiting_.empty()) pulling_.expect(waiting_.size());
  }
  round_began_us_ = parts_.loop.clock().monotonic_us();
  start_slots();
}

void SlotTransfer::end_round() {
  const uint64_t took_us = parts_.loop.clock().monotonic_us() - *std::exchange(round_began_us_, {});
  const bool is_converging = took_us < std::exchange(last_round_us_, took_us) / 4 * 3;
  const bool repeats = !view_->handing_over() && progress_.slots != 0;
  if (repeats) parts_.loop.start_once(next_round_, kRoundPauseUs, [this] { begin_round(); });
  const bool is_behind = repeats && took_us > kCaughtUpUs && is_converging;
  if (progress_.stage == Stage::pulling && !is_behind) finish();
}

// Returns the previous replicas that respond, rotated by slot to spread the load.
std::vector<NodeId> SlotTransfer::sources_of(uint16_t slot) const {
  std::vector<NodeId> sources;
  for (const ClusterView::Place place : view_->source_list(slot)) {
    const ClusterView::Node& node = view_->member(place);
    if (place != view_->self() && node.responds() && !node.is_given_up) sources.push_back(node.id);
  }
  if (sources.empty()) return sources;
  std::ranges::rotate(sources, sources.begin() + slot % std::ssize(sources));
  return sources;
}

// Returns how many other previous replicas must be pulled from. Any N - W + 1 of them together have
// every write with W copies, and this node counts if it is one of them.
size_t SlotTransfer::sources_needed(uint16_t slot) const {
  const auto replicas = view_->source_list(slot);
  const cluster::Quorum& quorum = view_->source_quorum();
  const unsigned needed =
      std::min(quorum.replicas - quorum.write + 1, view_->count_remaining(replicas));
  return needed - (needed != 0 && std::ranges::contains(replicas, view_->self()) ? 1 : 0);
}

void SlotTransfer::start_slots() {
  if (std::exchange(starting_, true)) return;  // reentered by a pull that failed at once
  while (pulls_in_flight_ < kAtATimeMax && !waiting_.empty()) {
    const uint16_t slot = waiting_.front();
    waiting_.pop_front();
    ++pulls_in_flight_;
    std::vector<NodeId> sources = sources_of(slot);
    const size_t needed = sources_needed(slot);
    if (sources.size() < needed) {
      pulled(slot, runtime::fail("too few of the nodes that hold it can be reached"));
      continue;
    }
    // The pull succeeds at once if no other replica of the slot is left.
    parts_.puller.pull(slot, std::move(sources),
                       [this, slot, attempt = attempt_](const runtime::Status& status) {
                         if (attempt == attempt_) pulled(slot, status);
                       });
  }
  starting_ = false;
  const bool all = pulls_in_flight_ == 0 && waiting_.empty() && failed_.empty();
  if (all && round_began_us_) end_round();
}

// Records the result of a pull, and retries a failed one. In the handover to the new replicas a
// failure is ignored if W was a majority, because the elections have brought every acknowledged
// write. A previous replica refuses the pull while it has changes that an election has discarded.
void SlotTransfer::pulled(uint16_t slot, const runtime::Status& status) {
  --pulls_in_flight_;
  const cluster::Quorum& before = view_->source_quorum();
  if (status || (view_->handing_over() && before.write >= before.majority())) {
    if (progress_.pulled < progress_.slots) {
      ++progress_.pulled;
      pulling_.advance(1);
    }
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
  progress_.stage = Stage::delivering;
  if (!parts_.changes_delivered())
    return parts_.loop.start_once(delivery_poll_, kPollUs, [this] { finish(); });
  progress_.stage = Stage::done;
  if (parts_.done) parts_.done(view_->ring_digest());
}

void SlotTransfer::retry_later() {
  parts_.loop.start_once(retry_, kRetryUs, [this] {
    for (const uint16_t slot : std::exchange(failed_, {})) waiting_.push_back(slot);
    start_slots();
  });
}

}  // namespace quorate::coordinator
