#include "quorate/storage/store/absent_keys.h"

#include <algorithm>
#include <utility>

namespace quorate::storage {

uint64_t AbsentKeys::ticket_of(const object::Key& key) {
  auto& [current, previous] = tickets_;
  if (current.size() == kRemembered) previous = std::exchange(current, {});
  const auto [at, is_new] = current.try_emplace(key.id());
  if (!is_new) return at->second;
  const auto old = previous.find(key.id());
  at->second = old != previous.end() ? old->second : ++last_ticket_;
  return at->second;
}

// A key that is removed again and again, such as a queue, must not displace the others of its ring.
void AbsentKeys::note_removed(const object::Key& key, object::ActorId author, object::Hlc time) {
  constexpr size_t kPlaces = kRemembered / kRings, kRecent = 4;
  rings_.resize(kRings);
  Ring& ring = rings_[key.id() % kRings];
  for (size_t age = 1; age <= std::min(kRecent, ring.removals.size()); ++age) {
    Removed& recent = ring.removals[(ring.written - age) % kPlaces];
    if (recent.id != key.id() || recent.author != author) continue;
    recent.time = std::max(recent.time, time);
    return;
  }
  const size_t place = ring.written++ % kPlaces;
  Removed& oldest =
      place < ring.removals.size() ? ring.removals[place] : ring.removals.emplace_back();
  ring.forgotten = std::max(ring.forgotten, oldest.time);
  oldest = {key.id(), time, author};
}

void AbsentKeys::note_unknown_removals(uint64_t now_ms) {
  known_since_ = std::max(known_since_, object::hlc_at(now_ms));
}

void AbsentKeys::note_flush(uint16_t slot, uint64_t now_ms) {
  slots_known_since_.resize(object::kSlots);
  slots_known_since_[slot] = std::max(slots_known_since_[slot], object::hlc_at(now_ms + kSkewMs));
}

bool AbsentKeys::may_follow(object::ActorId author, object::Hlc time, const Moment& moment) const {
  const uint64_t skew_ms = clock_of(author) == moment.clock ? 0 : kSkewMs;
  return time + object::hlc_at(skew_ms) > moment.time;
}

bool AbsentKeys::may_be_removed_since(const object::Key& key, const Moment& moment) const {
  if (known_since_ > moment.time) return true;
  if (!slots_known_since_.empty() && slots_known_since_[key.slot] > moment.time) return true;
  if (rings_.empty()) return false;
  const Ring& ring = rings_[key.id() % kRings];
  return ring.forgotten + object::hlc_at(kSkewMs) > moment.time ||
         std::ranges::any_of(ring.removals, [&](const Removed& removal) {
           return removal.id == key.id() && may_follow(removal.author, removal.time, moment);
         });
}

}  // namespace quorate::storage
