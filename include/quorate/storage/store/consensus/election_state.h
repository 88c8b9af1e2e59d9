// ElectionState is what a shard keeps durably for the elections of one group
// (docs/internals/elections.md): its promise, its term, and its tail. ElectionStore owns it.
//
// The tail names the keys that have changes which are not known to be committed, by the turn that
// made them. Its bytes are opaque here. They reach the journal in the same batch as the changes.
//
// Thread: the shard's.
#pragma once

#include <compare>
#include <cstdint>
#include <deque>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "quorate/object/codec.h"
#include "quorate/object/dot.h"
#include "quorate/object/slot_set.h"
#include "quorate/object/wire.h"

namespace quorate::storage {

// Ballots are totally ordered, and only `node` uses this one. The default is lower than all others.
struct Ballot {
  uint64_t round = 0;
  object::NodeId node{};

  void encode(object::ByteWriter& out) const;
  static Ballot decode(object::ByteReader& in);
  friend auto operator<=>(const Ballot&, const Ballot&) = default;
};

// A replica's position in the protocol.
struct HardState {
  Ballot promised;    // It accepts nothing under a lower ballot.
  Ballot installed;   // the latest term that it has installed
  Ballot complete;    // It has all changes that were committed before the term of this ballot.
  Ballot tail_term;   // the term to which the tail belongs
  bool torn = false;  // The keys of the tail are being replaced or copied.
  // An established term that has closed the group, if the replica knows one.
  Ballot closed = {};
  // Of the groups that share a slot, a replica participates only in the active one.
  bool is_active = false;

  // A term is named by the ballot of its leader. Its encoding has a second ballot, which is unused.
  // Before format 13, the place of `closed` had another ballot, and there was no flag for it.
  void fields(this auto& self, auto& io) {
    constexpr int kActiveFlag = 1, kClosedFlag = 2;
    Ballot unused;
    auto flags = static_cast<uint8_t>((self.is_active ? kActiveFlag : 0) |
                                      (self.closed != Ballot() ? kClosedFlag : 0));
    io(self.promised, self.installed, unused, self.complete, self.tail_term, self.torn, self.closed,
       flags);
    io.assign(self.is_active, (flags & kActiveFlag) != 0);
    if ((flags & kClosedFlag) == 0) io.assign(self.closed, Ballot());
  }
  friend bool operator==(const HardState&, const HardState&) = default;
};

struct GroupDefinition {
  uint64_t id = 0;
  object::SlotSet slots;               // those of this shard; not empty
  std::vector<object::NodeId> voters;  // in ascending order

  void fields(this auto& self, auto& io) { io(wire::ascending(self.voters), self.slots); }
};

class ElectionStore;

class ElectionState {
 public:
  struct Turn {
    uint64_t number = 0;
    std::string keys;
  };

  // Nothing is stored before the first save().
  ElectionState(ElectionStore& store, GroupDefinition group)
      : store_(store), group_(std::move(group)) {}

  const GroupDefinition& group() const { return group_; }
  const HardState& hard_state() const { return hard_state_; }
  void save(const HardState& hard_state);
  bool is_stored() const { return is_stored_; }
  // Removes the group from the disk, and resets its hard state. REQUIRES: the tail is empty.
  void forget();

  // The turns are in ascending order.
  const std::deque<Turn>& tail() const { return tail_; }
  // Returns a number that changes whenever the tail does.
  uint64_t tail_version() const { return tail_version_; }
  // Returns the keys of the turn, to which the caller appends at once. A turn that is lower than
  // the last one stands for that one. REQUIRES: is_stored().
  std::string& extend_tail(uint64_t turn);
  // Removes the turns up to this one. The journal learns of that with the next record, or from
  // flush(), because a tail that is too long is harmless.
  void retire(uint64_t turn);
  // Makes `keys`, which may be empty, the whole tail, as turn 0.
  void set_tail(std::string keys);
  void flush();

 private:
  friend class ElectionStore;

  std::string& keys_of(uint64_t turn);
  void remove_turns(uint64_t last);

  ElectionStore& store_;
  const GroupDefinition group_;
  bool is_stored_ = false;
  HardState hard_state_;
  std::deque<Turn> tail_;
  uint64_t tail_version_ = 0;
  std::optional<size_t> unjournaled_from_;  // an offset in the keys of the last turn
  std::optional<uint64_t> unjournaled_retirement_;
};

}  // namespace quorate::storage
