#include "quorate/storage/store/consensus/turn_history.h"

#include <iterator>
#include <map>
#include <utility>

namespace quorate::storage {

using object::SlotSet;

enum class TurnHistory::Code : uint16_t {
  turn = object::kSlots,
  group,
  advance,
  removal,
  repaired,
  resolution,
  reset,
  memory,
  loss,
  unlisted,
};

void Rollback::add(const Rollback& other) {
  if (!other.quarantined.empty()) end = quarantined.empty() ? other.end : std::min(end, other.end);
  ballot = std::max(ballot, other.ballot);
  std::vector<object::NodeId> both;
  std::ranges::set_union(quarantined, other.quarantined, std::back_inserter(both));
  quarantined = std::move(both);
}

object::ByteWriter TurnHistory::begin(Code code) {
  marking_turn_ = 0;  // The update may reset the last slot's mark.
  append(std::to_underlying(code));
  return object::ByteWriter(updates_);
}

// ---- groups

const GroupHistory& TurnHistory::of(uint64_t group) const {
  static const GroupHistory kBlank;
  const auto at = groups_.find(group);
  return at == groups_.end() ? kBlank : at->second;
}

void TurnHistory::save(uint64_t group, const GroupHistory& history) {
  if (history == of(group)) return;
  groups_[group] = history;
  begin(Code::group).fixed64(group);
  wire::append(updates_, history);
}

void TurnHistory::advance(uint64_t group, uint64_t turn) {
  uint64_t& last = groups_[group].turn;
  last = std::max(last, turn);
  if (!std::ranges::contains(advanced_, group)) advanced_.push_back(group);
}

void TurnHistory::forget(uint64_t group) {
  std::erase(advanced_, group);
  if (groups_.erase(group) != 0) begin(Code::removal).fixed64(group);
}

// ---- marks

void TurnHistory::begin_marks(uint64_t turn) {
  marks_.resize(object::kSlots);
  begin(Code::turn).varint(turn);
  marking_turn_ = turn;
}

void TurnHistory::mark_repaired(uint16_t slot) {
  if (repaired_.contains(slot)) return;
  repaired_.add(slot);
  begin(Code::repaired).varint(slot);
}

void TurnHistory::resolve_repairs(const SlotSet& slots, uint64_t turn) {
  SlotSet resolved = slots;
  resolved.keep(repaired_);
  if (resolved.empty()) return;
  marks_.resize(object::kSlots);
  resolved.for_each([&](uint16_t slot) { marks_[slot] = std::max(marks_[slot], turn); });
  repaired_.remove(resolved);
  begin(Code::resolution).varint(turn);
  resolved.encode(updates_);
}

void TurnHistory::reset_marks(const SlotSet& slots) {
  if (marks_.empty()) return;
  slots.for_each([this](uint16_t slot) { marks_[slot] = 0; });
  begin(Code::reset);
  slots.encode(updates_);
}

// ---- what may be forgotten

Memory TurnHistory::memory_of(const SlotSet& slots) const {
  if (is_intact_ || !forgetful_.overlaps(slots)) return Memory::intact;
  if (damaged_.overlaps(slots)) return Memory::damaged;
  SlotSet recovering = forgetful_;
  recovering.remove(unproven_);
  return recovering.overlaps(slots) ? Memory::recovering : Memory::unproven;
}

void TurnHistory::set_memory(const SlotSet& slots, Memory memory) {
  if (memory == Memory::intact && !forgetful_.overlaps(slots)) return;
  forgetful_.remove(slots);
  damaged_.remove(slots);
  unproven_.remove(slots);
  if (memory != Memory::intact) forgetful_.add(slots);
  if (memory == Memory::damaged) damaged_.add(slots);
  if (memory == Memory::unproven) unproven_.add(slots);
  is_intact_ = forgetful_.empty();
  begin(Code::memory).byte(std::to_underlying(memory));
  slots.encode(updates_);
}

void TurnHistory::note_loss(uint64_t start, Memory memory) {
  if (start <= last_loss_) return;
  last_loss_ = start;
  begin(Code::loss).varint(start);
  SlotSet slots = SlotSet::all();
  slots.remove(memory == Memory::unproven ? forgetful_ : damaged_);
  set_memory(slots, memory);
}

void TurnHistory::set_unlisted(std::vector<object::NodeId> members) {
  unlisted_ = std::move(members);
  begin(Code::unlisted);
  wire::append(updates_, unlisted_);
}

// ---- the journal and checkpoints

std::string_view TurnHistory::take_updates() {
  for (const uint64_t group : advanced_) {
    object::ByteWriter out = begin(Code::advance);
    out.fixed64(group);
    out.varint(of(group).turn);
  }
  advanced_.clear();
  marking_turn_ = 0;
  taken_.swap(updates_);
  updates_.clear();
  return taken_;
}

std::string TurnHistory::encoded() const {
  TurnHistory copy;
  for (const auto& [group, history] : std::map(groups_.begin(), groups_.end()))
    copy.save(group, history);
  for (size_t slot = 0; slot < marks_.size(); ++slot) {
    copy.mark(static_cast<uint16_t>(slot), marks_[slot]);
  }
  repaired_.for_each([&](uint16_t slot) { copy.mark_repaired(slot); });
  if (last_loss_ != 0) copy.begin(Code::loss).varint(last_loss_);
  if (!forgetful_.empty()) copy.set_memory(forgetful_, Memory::recovering);
  if (!damaged_.empty()) copy.set_memory(damaged_, Memory::damaged);
  if (!unproven_.empty()) copy.set_memory(unproven_, Memory::unproven);
  if (!unlisted_.empty()) copy.set_unlisted(unlisted_);
  return std::move(copy.updates_);
}

bool TurnHistory::replay(std::string_view updates) {
  object::ByteReader in(updates);
  uint64_t turn = 0;
  while (in.ok() && in.remaining() != 0) {
    const uint8_t low = in.byte();
    const auto word = static_cast<uint16_t>(low | in.byte() << 8);
    if (word < object::kSlots) {
      mark(word, turn);
    } else if (static_cast<Code>(word) == Code::turn) {
      turn = in.varint();
    } else {
      replay_one(static_cast<Code>(word), in);
    }
  }
  take_updates();  // The journal has them already.
  return in.ok();
}

void TurnHistory::replay_one(Code code, object::ByteReader& in) {
  switch (code) {
    case Code::group: {
      const uint64_t group = in.fixed64();
      return save(group, wire::read<GroupHistory>(in));
    }
    case Code::advance: {
      const uint64_t group = in.fixed64();
      return advance(group, in.varint());
    }
    case Code::removal:
      return forget(in.fixed64());
    case Code::repaired:
      return mark_repaired(static_cast<uint16_t>(in.varint() % object::kSlots));
    case Code::resolution: {
      const uint64_t turn = in.varint();
      return resolve_repairs(wire::read<SlotSet>(in), turn);
    }
    case Code::reset:
      return reset_marks(wire::read<SlotSet>(in));
    case Code::memory: {
      const auto memory = static_cast<Memory>(in.byte());
      if (memory > Memory::unproven) in.reject();
      return set_memory(wire::read<SlotSet>(in), memory);
    }
    case Code::loss:
      last_loss_ = in.varint();
      return;
    case Code::unlisted: {
      std::vector<object::NodeId> members;
      wire::Reader{in}(wire::ascending(members));
      return set_unlisted(std::move(members));
    }
    case Code::turn:
      break;
  }
  in.reject();
}

}  // namespace quorate::storage
