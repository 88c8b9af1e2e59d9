#include "storage/store/context_pruner.h"

#include <algorithm>

#include "quorate/storage/value/key_context.h"

namespace quorate::storage {
namespace {

// A step checks a slot or prunes a key.
constexpr size_t kPruningStepsPerTurn = 2048;
constexpr size_t kSpareHashes = 16;
// The pause doubles while no key is added, because a slot clock may stay behind for long.
constexpr uint64_t kPruningPauseUsMin = 2000, kPruningPauseUsMax = 1'000'000;
// During a catch-up most slots have to wait. Checking them takes at most a tenth of the time.
constexpr uint64_t kPauseUsPerWaitingSlot = 5;

}  // namespace

void ContextPruner::start() {
  pause_us_ = kPruningPauseUsMin;
  schedule(pause_us_);
}

void ContextPruner::add(const object::Key& key) {
  std::vector<uint64_t>& hashes = hashes_[{key.slot, key.db}];
  // If a change that some key has seen never arrives, each write of such a key adds it again.
  if (hashes.size() > 2 * size_t{core_.counts(key).resident} + kSpareHashes) {
    std::ranges::sort(hashes);
    hashes.erase(std::ranges::unique(hashes).begin(), hashes.end());
    std::erase_if(hashes, [&](uint64_t hash) {
      return !core_.table().has_hash({{}, hash, key.slot, key.db});
    });
  }
  if (hashes.empty() || hashes.back() != key.hash) hashes.push_back(key.hash);
  if (pause_us_ == 0) return;
  if (std::exchange(pause_us_, kPruningPauseUsMin) > 2 * kPruningPauseUsMin) timer_.reset();
  schedule(pause_us_);
}

void ContextPruner::schedule(uint64_t delay_us) {
  if (!hashes_.empty()) core_.loop().start_once(timer_, delay_us, [this] { continue_pass(); });
}

// A transaction may hold pointers to the entries of a slot in use, and may roll its clock back.
void ContextPruner::continue_pass() {
  auto at = hashes_.lower_bound(next_);
  for (size_t steps = 0; at != hashes_.end() && steps < kPruningStepsPerTurn; ++steps) {
    const auto [slot, db] = at->first;
    if (core_.has_undo_log() || store_.pins().in_use(slot) ||
        store_.contexts().keys_see_ahead(slot, db)) {
      ++at;
      ++waiting_slots_;
      continue;
    }
    std::vector<uint64_t>& hashes = at->second;
    const uint64_t hash = hashes.back();
    hashes.pop_back();
    if (hashes.empty()) at = hashes_.erase(at);
    core_.table().visit_hash({{}, hash, slot, db},
                             [&](Entry* entry) { prune({entry->key(), hash, slot, db}, entry); });
  }
  if (at != hashes_.end()) {
    next_ = at->first;
    return schedule(0);
  }
  next_ = {};
  const uint64_t pause_us = std::exchange(pause_us_, std::min(2 * pause_us_, kPruningPauseUsMax));
  schedule(std::max(pause_us, std::exchange(waiting_slots_, 0) * kPauseUsPerWaitingSlot));
}

// The key's row may keep the context, which does no harm.
void ContextPruner::prune(const object::Key& key, Entry* entry) {
  const EntryState before = entry->state();
  if (!has_context(before) || store_.contexts().is_ahead(key.slot, before)) return;
  if (Collection* const elements = entry->collection()) {
    core_.resize(key, entry, [elements] { elements->set_seen({}); });
  } else if (const auto after = without_context(before, core_.actors(), scratch_)) {
    entry = core_.restate(key, entry, *after,
                          after->compressed ? Lifetime::long_lived : Lifetime::unknown);
  }
  // Only now may the row be compressed too.
  if (entry->compressed() && !store_.checkpoint_state().is_failing) {
    core_.counters().mark_dirty(core_.counts(key), entry);
  }
  if (!entry->queued()) core_.note_stored({entry->key(), key.hash, key.slot, key.db}, entry);
}

}  // namespace quorate::storage
