// TurnHistory is what a shard keeps durably about the turns that it has applied, so that its
// groups can recover from power loss and damage (docs/internals/consensus.md). ElectionStore owns
// it, and journals its updates in the same batch as the changes that they describe.
//
// The *mark* of a slot is the last turn of the installed term that has changed it. A slot that
// repair has changed is *repaired* instead, because the turn of such a change is not known.
//
//   updates = (slot u16 | code u16, fields) …, where a slot gets the mark of the last `turn` code
//
// Thread: the shard's.
#pragma once

#include <algorithm>
#include <compare>
#include <cstdint>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "quorate/object/slot_set.h"
#include "quorate/object/wire.h"
#include "quorate/storage/store/consensus/election_state.h"

namespace quorate::storage {

struct Position {
  Ballot term;
  uint64_t turn = 0;

  friend auto operator<=>(const Position&, const Position&) = default;
};

// An election that has given up committed turns, because a majority had lost power.
struct Rollback {
  Ballot ballot;  // the default if there has been none
  Position end;   // the last turn that was kept
  // These replicas, in ascending order, may still have later turns.
  std::vector<object::NodeId> quarantined;

  bool quarantines(const object::NodeId& node) const {
    return std::ranges::binary_search(quarantined, node);
  }
  // Makes this stand for both rollbacks.
  void add(const Rollback& other);
  void fields(this auto& self, auto& io) {
    bool has_happened = self.ballot != Ballot();
    io(has_happened);
    if (!has_happened) return;
    io(self.ballot, self.end.term, self.end.turn, wire::ascending(self.quarantined));
    io.require(self.ballot != Ballot());
  }
  friend bool operator==(const Rollback&, const Rollback&) = default;
};

// How much a replica may have forgotten of what it has acknowledged.
enum class Memory : uint8_t {
  intact,
  recovering,  // It may lack what was not synced.
  damaged,     // It may lack anything, also its promises and its tail.
  unproven,    // It cannot prove that it is intact, but nothing shows a loss either.
};

struct GroupHistory {
  uint64_t turn = 0;      // the last turn of the installed term that the replica has applied
  bool is_whole = false;  // It has exactly the turns up to that one.
  Rollback rollback = {};

  void fields(this auto& self, auto& io) { io(self.turn, self.is_whole, self.rollback); }
  friend bool operator==(const GroupHistory&, const GroupHistory&) = default;
};

class TurnHistory {
 public:
  // ---- groups
  const GroupHistory& of(uint64_t group) const;
  void save(uint64_t group, const GroupHistory& history);
  // Raises the group's turn. That alone causes no write to the journal.
  void advance(uint64_t group, uint64_t turn);
  void forget(uint64_t group);

  // ---- marks
  uint64_t mark_of(uint16_t slot) const { return marks_.empty() ? 0 : marks_[slot]; }
  const object::SlotSet& repaired() const { return repaired_; }
  // Raises the slot's mark.
  void mark(uint16_t slot, uint64_t turn) {
    if (mark_of(slot) < turn) mark_latest(slot, turn);
  }
  // Does the same without reading the mark, which would be a cache miss for each change. REQUIRES:
  // the slot has no later turn.
  void mark_latest(uint16_t slot, uint64_t turn) {
    if (turn != marking_turn_ || marks_.empty()) {
      begin_marks(turn);
    } else if (slot == marked_slot_) {
      return;
    }
    marks_[slot] = turn;
    marked_slot_ = slot;
    append(slot);
  }
  void mark_repaired(uint16_t slot);
  // Gives the repaired ones of these slots the turn as their mark.
  void resolve_repairs(const object::SlotSet& slots, uint64_t turn);
  // Resets the marks for a new term. Repaired slots stay so.
  void reset_marks(const object::SlotSet& slots);

  // ---- what may be forgotten
  Memory memory_of(uint16_t slot) const {
    if (is_intact_ || !forgetful_.contains(slot)) return Memory::intact;
    if (unproven_.contains(slot)) return Memory::unproven;
    return damaged_.contains(slot) ? Memory::damaged : Memory::recovering;
  }
  // Returns the worst memory of these slots.
  Memory memory_of(const object::SlotSet& slots) const;
  // The slots whose memory is not intact.
  const object::SlotSet& forgetful() const { return forgetful_; }
  void set_memory(const object::SlotSet& slots, Memory memory);
  // Makes all slots at least as forgetful as `memory`, unless it has done so for this start of the
  // node or a later one.
  void note_loss(uint64_t start, Memory memory);

  // ---- the members that are off the in-sync list, in ascending order
  const std::vector<object::NodeId>& unlisted() const { return unlisted_; }
  void set_unlisted(std::vector<object::NodeId> members);

  // ---- for ElectionStore
  // Whether there are updates besides those of advance().
  bool has_updates() const { return !updates_.empty(); }
  // Returns the updates since the last call. The view is valid until the next change.
  std::string_view take_updates();
  // Returns the updates that rebuild everything.
  std::string encoded() const;
  // Returns false if the updates are malformed.
  [[nodiscard]] bool replay(std::string_view updates);

 private:
  enum class Code : uint16_t;

  void append(uint16_t word) {
    updates_ += static_cast<char>(word);
    updates_ += static_cast<char>(word >> 8);
  }
  object::ByteWriter begin(Code code);
  void begin_marks(uint64_t turn);
  void replay_one(Code code, object::ByteReader& in);

  std::unordered_map<uint64_t, GroupHistory> groups_;
  std::vector<uint64_t> advanced_;  // the groups whose turns the journal lacks
  std::vector<uint64_t> marks_;     // by slot; empty until the first mark
  object::SlotSet repaired_, forgetful_, damaged_, unproven_;
  std::vector<object::NodeId> unlisted_;
  bool is_intact_ = true;      // It caches forgetful_.empty().
  uint64_t last_loss_ = 0;     // the `start` of the last note_loss()
  uint64_t marking_turn_ = 0;  // the last `turn` code in updates_, or 0
  uint16_t marked_slot_ = 0;   // the last slot after that code
  std::string updates_, taken_;
};

}  // namespace quorate::storage
