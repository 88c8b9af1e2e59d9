// SlotLockTable is the lock table of one shard: it decides which commands and transactions may use
// a slot, and queues the others.
//
// Usually the table is empty, and a command only checks idle(). A command that has to suspend
// counts as in flight on its slot, which works like a shared lock. A transaction locks each of its
// slots exclusively: it waits until nothing is in flight there, and later arrivals queue behind it.
// So commands on a slot never overtake a transaction, nor each other while they wait for one.
// Transactions lock slots in the order (shard, slot), so they cannot deadlock.
//
// A long transaction, and every transaction in a cluster, releases its slots once it has them and
// keeps locks on its keys only. Otherwise it could block a whole database, because every database
// but 0 is a single slot.
//
// A transaction whose keys are not known in advance locks all slots at once. It waits until every
// transaction that has arrived has departed, and blocks new ones. As an exception, brief
// transactions may overtake it while it waits for a long one. Thread: the shard's. See
// ARCHITECTURE.md.
#pragma once

#include <boost/unordered/unordered_flat_map.hpp>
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
  bool idle() const { return slots_.empty() && key_locks_.empty() && !blocks_all_; }
  // Whether a new command on the key must wait().
  bool closed(const object::Key& key) const {
    if (idle()) [[likely]]
      return false;
    return blocks_all_ || blocked(key);
  }

  // enter() counts a suspended command as in flight on the slot, and leave() ends that. REQUIRES:
  // every enter() is followed by one leave().
  void enter(uint16_t slot);
  void leave(uint16_t slot);
  // Runs `command` when the key is no longer locked. The command may call enter().
  void wait(const object::Key& key, runtime::Task command);

  // arrive() registers a transaction, and calls `admitted` when it may acquire() its slots, one at
  // a time. The transaction calls depart() after releasing them. `extended` is for one that lasts
  // many passes of the event loop.
  enum class Stay : uint8_t { brief, extended };
  void arrive(runtime::Task admitted, Stay stay = Stay::brief);
  void depart(Stay stay = Stay::brief);
  // Locks the slot exclusively until release(). Calls `granted`, at once or later, when the slot is
  // free and no transaction has a key lock on any of `keys` in this slot.
  void acquire(uint16_t slot, std::span<const object::Key> keys, runtime::Task granted);
  void release(uint16_t slot);

  // keep() locks the keys until unlock(), even after their slots are released. REQUIRES: the caller
  // has locked their slots.
  using KeyIds = std::vector<uint64_t>;
  void keep(const KeyIds& keys);
  void unlock(const KeyIds& keys);
  bool kept(const object::Key& key) const {
    return !key_locks_.empty() && key_locks_.contains(key.id());
  }
  // Whether a transaction has locked the key or its slot.
  bool taken(const object::Key& key) const {
    const auto at = slots_.find(key.slot);
    return kept(key) || (at != slots_.end() && at->second.held);
  }

  void acquire_all(runtime::Task granted);
  void release_all();

  // Whether a transaction holds locks here or waits for them.
  bool has_transactions() const { return transactions_ != 0 || blocks_all_; }
  bool has_extended_transactions() const { return long_inside_ != 0 && !key_locks_.empty(); }

 private:
  struct Waiting {
    runtime::Task task;
    bool exclusive = false;
    Stay stay = Stay::brief;  // used in arrivals_
    uint16_t slot = 0;        // used in the queue of a slot or a key
    KeyIds keys = {};
  };
  struct SlotState {
    unsigned in_flight = 0;
    bool held = false;
    bool granting = false;
    std::deque<Waiting> queue;
  };
  struct KeyLock {
    unsigned times = 0;  // above 1 only if hashes collide
    std::vector<Waiting> queue;
  };
  bool blocked(const object::Key& key) const {
    const auto at = slots_.find(key.slot);
    return kept(key) || (at != slots_.end() && (at->second.held || !at->second.queue.empty()));
  }
  void queue(Waiting waiting);
  void grant_waiters(uint16_t slot);
  void grant_arrivals();
  void on_departure();
  bool should_block_all() const { return all_locked_ || (!arrivals_.empty() && long_inside_ == 0); }

  std::unordered_map<uint16_t, SlotState> slots_;
  boost::unordered_flat_map<uint64_t, KeyLock> key_locks_;  // by Key::id()
  // The following members implement the lock on all slots.
  unsigned inside_ = 0;        // commands in flight, and transactions that have arrived
  unsigned transactions_ = 0;  // the transactions among them
  bool all_locked_ = false;
  bool granting_arrivals_ = false;
  std::deque<Waiting> arrivals_;
  unsigned long_inside_ = 0;  // those of transactions_ that are Stay::extended
  bool blocks_all_ = false;   // caches should_block_all(); also set when grant_arrivals() begins
};

}  // namespace quorate::coordinator
