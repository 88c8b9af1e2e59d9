#include "psync/replica/stream_order.h"

#include <algorithm>
#include <utility>

#include "quorate/runtime/assert.h"

namespace quorate::redis {
namespace {

// A later survey serves as well as an earlier one, but makes a command wait longer.
constexpr size_t kSurveysMax = 64;

}  // namespace

void StreamOrder::add(const MasterStream& stream, const object::SlotSet& slots) {
  masters_[&stream] = {};
  move_slots(slots, stream);
}

void StreamOrder::remove(const MasterStream& stream) {
  QUORATE_ASSERT(stream.next() == nullptr);
  masters_.erase(&stream);
  for (Marks& marks : surveys_) marks.erase(&stream);
  boost::unordered::erase_if(importers_, [&](const auto& of) { return of.second == &stream; });
}

void StreamOrder::add_survey(Marks marks) {
  if (surveys_.size() == kSurveysMax) surveys_.pop_back();
  surveys_.push_back(std::move(marks));
}

StreamOrder::Verdict StreamOrder::admit(const MasterStream& stream) {
  QUORATE_ASSERT(stream.next() != nullptr);
  const MasterStream::Command& command = *stream.next();
  if (command.slot == object::kSlots) return Verdict::take;
  const MasterStream* const owner = owners_[command.slot];
  if (owner == &stream) {
    if (!command.imports_key) return Verdict::take;
    imported_by_owner_.add(command.slot);
    return importers_.contains(command.slot) ? Verdict::ambiguous : Verdict::take;
  }
  if (owner == nullptr) {
    object::SlotSet slot;
    slot.add(command.slot);
    move_slots(slot, stream);
    return Verdict::take;
  }
  const Verdict verdict = admit_import(stream, *owner);
  masters_[&stream].waits = verdict == Verdict::wait;
  return verdict;
}

StreamOrder::Verdict StreamOrder::admit_import(const MasterStream& stream,
                                               const MasterStream& owner) {
  const MasterStream::Command& command = *stream.next();
  const MasterStream* const importer = importers_.try_emplace(command.slot, &stream).first->second;
  if (importer != &stream || imported_by_owner_.contains(command.slot)) return Verdict::ambiguous;
  // After a failover, a later survey may have the lower offset.
  uint64_t bound = UINT64_MAX;
  for (const Marks& marks : surveys_) {
    const auto own = marks.find(&stream), owners = marks.find(&owner);
    if (own == marks.end() || own->second.complete_before < command.end()) continue;
    if (owners == marks.end() || !owners->second.offset) continue;
    const Mark& mark = owners->second;
    const bool has_returned =
        mark.slots.contains(command.slot) && !mark.migrating.contains(command.slot);
    if (has_returned) return Verdict::ambiguous;
    bound = std::min(bound, *mark.offset);
  }
  if (bound == UINT64_MAX) {
    needs_survey_();
    return Verdict::wait;
  }
  if (owner.taken_offset() >= bound) return Verdict::take;
  // If slots move in both directions, the owner may in turn wait for this stream. Only its commands
  // on the same keys must come first then.
  Master& other = masters_[&owner];
  if (!other.waits) return Verdict::wait;
  other.awaited_offset = std::max(other.awaited_offset, bound);
  const bool free = owner.complete_offset() >= bound && !owner.shares_key_with_next(stream, bound);
  return free ? Verdict::take : Verdict::wait;
}

bool StreamOrder::update_owners() {
  const auto is_passed = [](const Marks& marks) {
    return std::ranges::all_of(marks, [](const auto& of) {
      const auto& [stream, mark] = of;
      return stream->applied().offset >= std::max(mark.complete_before, mark.offset.value_or(0));
    });
  };
  const auto after_last = std::find_if(surveys_.rbegin(), surveys_.rend(), is_passed).base();
  bool moved = false;
  for (auto marks = surveys_.begin(); marks != after_last; ++marks) {
    if (is_passed(*marks) && apply_survey(*marks)) moved = true;
  }
  surveys_.erase(surveys_.begin(), after_last);
  return moved;
}

// A slot moves if its owner has given it up, and another master has claimed it.
bool StreamOrder::apply_survey(const Marks& marks) {
  object::SlotSet released = object::SlotSet::all();
  for (const auto& [stream, master] : masters_) {
    object::SlotSet kept = master.slots;
    const auto mark = marks.find(stream);
    if (mark != marks.end() && mark->second.offset) kept.keep(mark->second.slots);
    released.remove(kept);
  }
  bool moved = false;
  for (const auto& [stream, mark] : marks) {
    // Keys that a settled slot has received have come from outside the cluster.
    object::SlotSet settled = at(*stream).slots;
    settled.keep(mark.slots);
    settled.remove(mark.migrating);
    imported_by_owner_.remove(settled);
    object::SlotSet claimed = mark.slots;
    claimed.keep(released);
    if (claimed.empty()) continue;
    move_slots(claimed, *stream);
    released.remove(claimed);
    moved = true;
  }
  return moved;
}

void StreamOrder::move_slots(const object::SlotSet& slots, const MasterStream& to) {
  slots.for_each([&](uint16_t slot) {
    owners_[slot] = &to;
    importers_.erase(slot);
  });
  for (auto& [stream, master] : masters_) {
    const object::SlotSet before = master.slots;
    if (stream == &to) {
      master.slots.add(slots);
    } else {
      master.slots.remove(slots);
    }
    if (master.slots != before) master.formatted_slots = format_slots(master.slots);
  }
}

}  // namespace quorate::redis
