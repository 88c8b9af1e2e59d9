#include "quorate/repair/recent_dots.h"

#include <algorithm>
#include <utility>

namespace quorate::repair {

void RecentDots::add(const object::Change& change, uint64_t hash) {
  // These kinds only transfer existing state; they are not new changes.
  if (change.kind == object::ChangeKind::flushes || change.kind == object::ChangeKind::range)
    return;
  if (added_ == UINT32_MAX) {
    entries_.clear();
    last_.clear();
    added_ = linked_ = 0;
  }
  const size_t place = ++added_ % capacity_;
  if (place >= entries_.size()) entries_.resize(place + 1);
  entries_[place] = {.n = change.dot.n,
                     .hash = hash,
                     .actor = change.dot.actor,
                     .db = change.db,
                     .slot = change.slot,
                     .flush = object::is_flush(change.kind)};
}

void RecentDots::link() const {
  last_.resize(object::kSlots);
  if (added_ - linked_ > capacity_) linked_ = added_ - static_cast<uint32_t>(capacity_);
  while (linked_ != added_) {
    const Entry& entry = entries_[++linked_ % capacity_];
    entry.before = std::exchange(last_[entry.slot], linked_);
  }
}

std::optional<std::vector<RecentDots::Place>> RecentDots::find(
    uint16_t slot, const object::CausalContext& dots) const {
  uint64_t wanted = 0;
  for (const auto& run : dots.runs()) {
    wanted += std::min<uint64_t>(run.last - run.first, entries_.size()) + 1;
  }
  if (wanted > entries_.size()) return std::nullopt;
  object::CausalContext found;
  std::vector<Place> places;
  link();
  for (const Entry* entry = find(last_[slot]); entry != nullptr; entry = find(entry->before)) {
    if (!dots.covers(entry->dot())) continue;
    found.add(entry->dot());
    if (!entry->flush) places.push_back({entry->db, entry->hash});
  }
  if (!found.covers(dots)) return std::nullopt;
  std::ranges::sort(places);
  places.erase(std::ranges::unique(places).begin(), places.end());
  return places;
}

}  // namespace quorate::repair
