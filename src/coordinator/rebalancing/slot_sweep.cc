#include "quorate/coordinator/rebalancing/slot_sweep.h"

#include <algorithm>
#include <string>
#include <utility>

#include "quorate/repair/slot_source.h"
#include "quorate/runtime/assert.h"
#include "quorate/storage/store/removal/cache_budget.h"

namespace quorate::coordinator {
namespace {

using cluster::ClusterView;
using cluster::PeerCalls;

constexpr uint64_t kTimeoutUs = 5'000'000;
constexpr uint64_t kCacheTickUs = 100'000;
constexpr unsigned kCacheTicksPerPass = SlotSweep::kEveryUs / kCacheTickUs;  // at most
// With eviction, all slots are checked for tombstones once in every (memory limit / 1024) changes.
// Half of the changes leave a tombstone of about 64 bytes, so tombstones take 3 % of the limit.
constexpr uint64_t kCacheBytesPerChange = 1024;
constexpr size_t kSweptSlotsPerTurn = 64;
constexpr uint64_t kSweepTurnUs = 1000;

}  // namespace

SlotSweep::SlotSweep(const repair::RepairParts& parts,
                     std::function<void(const object::NodeId&)> offer,
                     std::function<void(uint16_t slot)> renew)
    : parts_(parts),
      store_(parts.store),
      offer_(std::move(offer)),
      renew_(std::move(renew)),
      regular_{store_.shape().shard},
      cache_{store_.shape().shard},
      swept_(store_.shape().slots()),
      timer_(parts.loop.start_timer(kEveryUs, kEveryUs, [this] { tick(); })) {}

void SlotSweep::set_view(std::shared_ptr<const ClusterView> view) {
  if (view_ == nullptr || view_->ring_digest() != view->ring_digest()) {
    regular_.noted.clear();
    cache_.noted.clear();
  }
  view_ = std::move(view);
  apply_settings();
}

bool SlotSweep::all_healthy() const {
  if (!has_other_copies() || view_->self() == ClusterView::kNobody) return false;
  return std::ranges::all_of(view_->members(), [](const ClusterView::Node& node) {
    return node.is_superseded || node.healthy();
  });
}

// Whether all members are healthy, and none joins or leaves. No slot is dropped while the ring
// changes, because a member may still need it from any node that has it.
bool SlotSweep::may_drop_slots() const {
  return all_healthy() && !view_->is_moving() &&
         std::ranges::all_of(view_->members(), [](const ClusterView::Node& node) {
           return node.is_superseded || node.status == cluster::MemberStatus::normal;
         });
}

void SlotSweep::tick() {
  // Pull the damaged slots that were dropped and are still missing. A node that is only gaining the
  // slot (a learner) counts in no quorum, so it drops a damaged slot without checking the other
  // replicas, and SlotTransfer pulls it again.
  for (const auto& [slot, lost] :
       std::vector(store_.damage().all().begin(), store_.damage().all().end())) {
    if (view_ == nullptr) break;
    const bool is_learner = view_->is_moving() && !view_->handing_over() &&
                            std::ranges::contains(view_->target_list(slot), view_->self()) &&
                            !std::ranges::contains(view_->source_list(slot), view_->self());
    if (is_learner && !store_.pins().in_use(slot)) {
      store_.flusher().drop_slot(slot);
      store_.damage().note_repaired(slot);
    } else if (lost && is_replica_of(slot)) {
      renew_(slot);
    }
  }
  apply_settings();
  if (!all_healthy() || !regular_.round.expired()) return regular_.noted.clear();
  if (!regular_.noted.empty()) send_round(regular_);
  note_slots();
  const auto is_damaged = [this](const auto& of) { return store_.damage().is_damaged(of.slot); };
  const bool urgent = std::ranges::any_of(regular_.noted, is_damaged);
  if (urgent && regular_.round.expired()) send_round(regular_);
}

bool SlotSweep::repair_damage() {
  if (view_->alone() || view_->quorum().replicas == 1) return false;
  if (!may_drop_slots() || !damaged_.round.expired()) return true;
  for (const auto& [slot, is_lost] : store_.damage().all()) {
    if (!is_lost && damaged_.noted.size() < repair::kComparedSlotsMax) {
      damaged_.noted.push_back({slot, {}});
    }
  }
  if (!damaged_.noted.empty()) send_round(damaged_);
  return true;
}

uint16_t SlotSweep::next_slot_of(Series& series) const {
  const auto slot = static_cast<uint16_t>(series.next_slot);
  series.next_slot += store_.shape().shards;
  if (series.next_slot >= object::kSlots) series.next_slot = store_.shape().shard;
  return slot;
}

void SlotSweep::note_slots() {
  constexpr Threshold kWorthReading{.tombstones = 16, .entries_per_tombstone = 4};
  auto& noted = regular_.noted;
  for (unsigned left = store_.shape().slots(); left > 0 && noted.size() < repair::kComparedSlotsMax;
       --left) {
    const uint16_t slot = next_slot_of(regular_);
    const storage::SlotClocks& clocks = store_.clocks();
    const bool wanted = is_replica_of(slot)
                            ? has_tombstones(slot, kWorthReading)
                            : store_.core().has_keys(slot) || !clocks.clock(slot).empty();
    if (wanted || store_.damage().is_damaged(slot)) noted.push_back({slot, clocks.clock(slot)});
  }
}

void SlotSweep::apply_settings() {
  if (!has_other_copies() || !storage::any_pool_evicts(store_.settings())) {
    cache_.noted.clear();
    cache_timer_.reset();
  } else if (cache_timer_ == nullptr) {
    cache_timer_ = parts_.loop.start_timer(kCacheTickUs, kCacheTickUs, [this] { tick_cache(); });
  }
}

void SlotSweep::tick_cache() {
  const uint64_t slots = store_.shape().slots();
  const uint64_t changes =
      store_.log().changes() - std::exchange(cache_changes_, store_.log().changes());
  const uint64_t limit = store_.settings().memory_bytes_max != 0
                             ? store_.memory_bytes_max()
                             : store_.settings().disk_bytes_max / store_.shape().shards;
  const uint64_t changes_per_pass = limit / kCacheBytesPerChange + 1;
  cache_slots_due_ += slots / kCacheTicksPerPass + 1 + changes * slots / changes_per_pass;
  cache_slots_due_ = std::min(cache_slots_due_, slots);
  if (!all_healthy()) return cache_.noted.clear();
  if (!cache_.noted.empty()) {
    if (++cache_waited_ticks_ < cache_delay_ticks_ || !cache_.round.expired()) return;
    send_round(cache_);
  }
  // Start a round only when a full batch of slots is due, because each round makes the other
  // members fsync their journals.
  if (cache_slots_due_ >= std::min(slots, repair::kComparedSlotsMax)) note_cache_slots();
}

void SlotSweep::note_cache_slots() {
  constexpr Threshold kWorthWalking{.tombstones = 1, .entries_per_tombstone = 64};
  for (; cache_slots_due_ > 0 && cache_.noted.size() < repair::kComparedSlotsMax;
       --cache_slots_due_) {
    const uint16_t slot = next_slot_of(cache_);
    if (is_replica_of(slot) && !store_.damage().is_damaged(slot) &&
        has_tombstones(slot, kWorthWalking)) {
      cache_.noted.push_back({slot, store_.clocks().clock(slot)});
    }
  }
  cache_waited_ticks_ = 0;
}

// Whether the slot has enough new tombstones to be worth a sweep.
bool SlotSweep::has_tombstones(uint16_t slot, Threshold threshold) const {
  const auto& shape = store_.shape();
  uint64_t entries = 0, live = 0;
  for (unsigned db = 0; db < shape.databases; ++db) {
    if (!store_.table().has_database(static_cast<uint16_t>(db))) continue;
    const storage::SlotCounts& counts = store_.table().counts(static_cast<uint16_t>(db), slot);
    entries += counts.resident + counts.cold;
    live += counts.live;
  }
  const Swept& last = swept_[slot / shape.shards];
  const auto checkpoints = static_cast<uint32_t>(store_.statistics().checkpoints_completed);
  const uint64_t kept = last.checkpoints == checkpoints ? last.kept : 0;
  const uint64_t enough = std::max(threshold.tombstones, entries / threshold.entries_per_tombstone);
  if (entries < live + kept + enough) return false;
  // A slot that is unchanged since its last sweep is not swept again. The next checkpoint erases
  // the tombstones which that sweep had to keep.
  return repair::dots_in(store_.clocks().clock(slot)) != last.dots;
}

void SlotSweep::send_round(Series& series) {
  std::vector<repair::SlotClock> slots = std::exchange(series.noted, {});
  std::ranges::sort(slots, {}, &repair::SlotClock::slot);
  for (repair::SlotClock& of : slots) {
    // A damaged slot will be dropped, so the others must have all of its changes up to now.
    if (store_.damage().is_damaged(of.slot)) of.clock = store_.clocks().clock(of.slot);
  }
  const std::string request = encode_compare(slots, parts_.actors, repair::Lacking::responder);
  const auto round = std::make_shared<Round>();
  series.round = round;
  round->of_cache = &series == &cache_;
  round->ring_digest = view_->ring_digest();
  round->may_sweep.assign(slots.size(), true);
  round->slots = std::move(slots);
  const auto is_asked = [this](const ClusterView::Node& node) {
    return node.id != view_->self_id() && !node.is_superseded;
  };
  round->missing = static_cast<size_t>(std::ranges::count_if(view_->members(), is_asked));
  if (round->missing == 0) return query_regions(round);
  for (const ClusterView::Node& node : view_->members()) {
    if (!is_asked(node)) continue;
    const ClusterView::Place place = view_->find(node.id);
    parts_.calls.call(node.id, cluster::PeerService::pull_slot, request, kTimeoutUs,
                      [this, round, place](const PeerCalls::Response& response) {
                        on_response(round, place, response);
                      });
  }
}

void SlotSweep::on_response(const std::shared_ptr<Round>& of, ClusterView::Place member,
                            const PeerCalls::Response& response) {
  using repair::Compared;
  Round& round = *of;
  if (round.ring_digest != view_->ring_digest()) return;
  const auto decoded =
      response ? repair::decode_coverage(*response, round.slots.size()) : std::nullopt;
  // A joining node is not waited for, because it pulls its slots again and drops removed keys then.
  const bool is_joining = view_->member(member).status == cluster::MemberStatus::joining;
  bool lacks_hints = false;
  size_t lacking = 0;
  for (size_t i = 0; i < round.slots.size(); ++i) {
    const uint16_t slot = round.slots[i].slot;
    const Compared result = decoded ? decoded->slots[i] : Compared::more;
    const bool holds = view_->holds(slot, member);
    const bool is_dropped = !is_replica_of(slot) || store_.damage().is_damaged(slot);
    const bool harmless = holds ? is_joining : result == Compared::nothing || is_dropped;
    round.may_sweep[i] = round.may_sweep[i] && (result == Compared::covered || harmless);
    lacks_hints = lacks_hints || (holds && !is_replica_of(slot) && result != Compared::covered);
    lacking += holds && !is_joining && result != Compared::covered ? 1 : 0;
  }
  round.too_early = round.too_early || (decoded && 2 * lacking > round.slots.size());
  if (decoded) keep_slots_with_late_changes(round, decoded->ahead);
  if (decoded && lacks_hints && view_->conflict_policies().any_sloppy()) {
    offer_(view_->member(member).id);
  }
  if (--round.missing == 0) query_regions(of);
}

// Asks the linked regions which slots' tombstones may be purged. A slot that is to be dropped
// entirely does not need their confirmation.
void SlotSweep::query_regions(const std::shared_ptr<Round>& round) {
  if (!view_->regions().is_linked()) return end_queries(round);
  QUORATE_ASSERT(regions_ != nullptr);
  regions_->confirm(round->slots, [this, round](const object::SlotSet& confirmed) {
    round->too_early = round->too_early || 2 * confirmed.size() < round->slots.size();
    for (size_t i = 0; i < round->slots.size(); ++i) {
      const uint16_t slot = round->slots[i].slot;
      const bool is_dropped = !is_replica_of(slot) || store_.damage().is_damaged(slot);
      if (!is_dropped && !confirmed.contains(slot)) round->may_sweep[i] = false;
    }
    end_queries(round);
  });
}

void SlotSweep::end_queries(const std::shared_ptr<Round>& of) {
  const Round& round = *of;
  if (round.of_cache) {
    const unsigned ticks = round.too_early ? 2 * cache_delay_ticks_ : cache_delay_ticks_ / 2;
    cache_delay_ticks_ = std::clamp(ticks, 1U, kCacheTicksPerPass);
  }
  sweep_in_new_turn(of);
}

// Keeps the tombstones of slots in which another member has changes that this node lacks. Such a
// change may be concurrent with a removal, and merging it needs the tombstone (counter.h).
void SlotSweep::keep_slots_with_late_changes(Round& round, const repair::CompareRequest& ahead) {
  const auto handles = repair::handles_of(ahead.actors, parts_.actors);
  for (const repair::SlotClock& of : ahead.slots) {
    const auto at = std::ranges::lower_bound(round.slots, of.slot, {}, &repair::SlotClock::slot);
    if (at == round.slots.end() || at->slot != of.slot) continue;
    if (!is_replica_of(of.slot) || store_.damage().is_damaged(of.slot)) continue;
    if (!repair::has_all(store_, of, handles))
      round.may_sweep[static_cast<size_t>(at - round.slots.begin())] = false;
  }
}

void SlotSweep::sweep_in_new_turn(const std::shared_ptr<Round>& round) {
  parts_.loop.post([this, round] {
    round->turn_slots = kSweptSlotsPerTurn;
    round->turn_until_us = parts_.loop.turn_us() + kSweepTurnUs;
    sweep(round);
  });
}

void SlotSweep::sweep(const std::shared_ptr<Round>& round) {
  while (round->next < round->slots.size() && !round->may_sweep[round->next]) ++round->next;
  const bool changed = round->ring_digest != view_->ring_digest() || !all_healthy();
  if (round->next == round->slots.size() || changed) return;
  const repair::SlotClock& of = round->slots[round->next++];
  const bool damaged = store_.damage().is_damaged(of.slot);
  if (damaged || !is_replica_of(of.slot)) {
    const bool may_drop = may_drop_slots() && store_.clocks().clock(of.slot) == of.clock;
    if (is_replica_of(of.slot)) {
      if (may_drop && !store_.pins().in_use(of.slot)) renew_(of.slot);
    } else if (may_drop) {
      store_.flusher().drop_slot(of.slot);
      store_.damage().note_repaired(of.slot);
    }
    return sweep_in_new_turn(round);
  }
  store_.tombstones().reap(of.slot, of.clock, [this, &of, round](std::optional<size_t> kept) {
    if (kept) {
      swept_[of.slot / store_.shape().shards] = {
          repair::dots_in(of.clock), static_cast<uint32_t>(*kept),
          static_cast<uint32_t>(store_.statistics().checkpoints_completed)};
    }
    const bool turn_is_over =
        --round->turn_slots == 0 || parts_.loop.turn_us() > round->turn_until_us;
    if (turn_is_over) {
      sweep_in_new_turn(round);
    } else {
      sweep(round);
    }
  });
}

}  // namespace quorate::coordinator
