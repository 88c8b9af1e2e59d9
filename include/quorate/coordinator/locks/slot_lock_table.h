// SlotLockTable: which operations may work on a slot while others wait.
//
// In the common case nothing is here and a command asks one question (idle()). Commands that had to
// suspend are counted in flight on their slot; an operation over several slots acquires each of
// them exclusively, which waits until nothing is in flight there and makes whatever comes later
// wait in order. So commands on one slot never overtake an exclusive holder, nor each other around
// one. Operations acquire their slots in the order (shard, slot), hence no deadlock.
//
// A long operation, and each of a cluster, lets its slots go once it has them and keeps only its
// keys, for which others wait in the same order. Database 1 and all behind it are one slot each.
//
// An operation on keys that are not known beforehand acquires all slots at once. It waits until
// every operation that has arrived departs, and lets no other in. Only while it waits for a long
// one others, but for long ones, go first. Thread: the shard's. See ARCHITECTURE.md.
#pragma once

#include <cstdint>
#include <deque>
#include <span>
#include <unordered_map>
#include <vector>

#include "quorate/object/key.h"
#include "quorate/runtime/executor.h"

namespace quorate::coordinator {

class SlotLockTable {
 public:
  bool idle() const { return gates_.empty() && kept_.empty() && !shut_; }
  // Whether a command that comes now must wait().
  bool closed(const object::Key& key) const {
    if (idle()) [[likely]]
      return false;
    return shut_ || blocked(key);
  }

  // A command on the slot suspends itself / has ended. REQUIRES: every enter() is followed by one
  // leave().
  void enter(uint16_t slot);
  void leave(uint16_t slot);
  // Runs `command` when the gate opens for it. It may enter() again.
  void wait(const object::Key& key, runtime::Task command);

  // Calls `admitted` when an operation may acquire slots, one after the other; depart() when it has
  // released them. A long one takes many turns.
  enum class Stay : uint8_t { brief, extended };
  void arrive(runtime::Task admitted, Stay stay = Stay::brief);
  void depart(Stay stay = Stay::brief);
  // Calls `granted`, at once or later, when the slot is the caller's alone, until release(), and
  // no operation keeps those of `keys` that are of this slot.
  void acquire(uint16_t slot, std::span<const object::Key> keys, runtime::Task granted);
  void release(uint16_t slot);

  // Others wait for these keys until let_go(), also when the slots are released. REQUIRES: the
  // caller holds their slots.
  using KeyIds = std::vector<uint64_t>;
  static uint64_t id_of(const object::Key& key) { return key.hash + key.db; }
  void keep(const KeyIds& keys);
  void let_go(const KeyIds& keys);
  bool kept(const object::Key& key) const { return !kept_.empty() && kept_.contains(id_of(key)); }
  // Whether an operation has the key, kept or with its slot.
  bool taken(const object::Key& key) const {
    const auto at = gates_.find(key.slot);
    return kept(key) || (at != gates_.end() && at->second.held);
  }

  void acquire_all(runtime::Task granted);
  void release_all();

 private:
  struct Waiting {
    runtime::Task task;
    bool exclusive = false;
    Stay stay = Stay::brief;  // in arrivals_
    uint16_t slot = 0;        // in the queue of a gate or a key
    KeyIds keys = {};
  };
  struct Gate {
    unsigned in_flight = 0;
    bool held = false;
    bool pumping = false;
    std::deque<Waiting> queue;
  };
  struct Kept {
    unsigned times = 0;  // more than once, if hashes are equal
    std::deque<Waiting> queue;
  };
  bool blocked(const object::Key& key) const {
    const auto at = gates_.find(key.slot);
    return kept(key) || (at != gates_.end() && (at->second.held || !at->second.queue.empty()));
  }
  void queue(Waiting waiting);
  void pump(uint16_t slot);
  void pump_arrivals();
  void left();
  bool is_shut() const { return all_held_ || (!arrivals_.empty() && long_inside_ == 0); }

  std::unordered_map<uint16_t, Gate> gates_;
  std::unordered_map<uint64_t, Kept> kept_;  // by id_of()
  // Of all slots together.
  unsigned inside_ = 0;  // commands in flight, and operations that have arrived
  bool all_held_ = false;
  bool pumping_arrivals_ = false;
  std::deque<Waiting> arrivals_;
  unsigned long_inside_ = 0;  // of the operations
  bool shut_ = false;         // is_shut(), and while pump_arrivals() begins
};

}  // namespace quorate::coordinator
