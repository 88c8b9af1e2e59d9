// MixedWrites keeps a key from having two kinds of uncommitted change at once. A *strict* change
// needs a majority, and an election may have to discard it. A *loose* change needs none, and an
// election must keep it. So a write waits until the key's changes of the other kind have committed
// (docs/internals/consensus.md).
//
// It tracks keys only while loose writes occur. Thread: the shard's.
#pragma once

#include <boost/unordered/unordered_flat_map.hpp>
#include <cstdint>
#include <utility>

#include "coordinator/election/tail.h"

namespace quorate::coordinator {

class MixedWrites {
 public:
  bool is_tracking() const { return is_tracking_; }
  // Makes is_tracking() true. Call it before each write that needs no majority. `last_turn` is the
  // last turn (Raft's log entry) that has changes so far.
  void expect_loose_write(uint64_t last_turn) {
    if (!std::exchange(is_tracking_, true)) untracked_turn_ = last_turn;
    has_loose_write_ = true;
  }
  // Whether the turns after `committed` may have changes that note() has not seen.
  bool has_untracked(uint64_t committed) const { return untracked_turn_ > committed; }
  void note(uint64_t key_hash, uint64_t turn, Durability durability) {
    last_changes_.insert_or_assign(key_hash, LastChange{turn, durability});
  }
  bool conflicts(uint64_t key_hash, Durability durability, uint64_t committed) const {
    const auto last = last_changes_.find(key_hash);
    return last != last_changes_.end() && last->second.turn > committed &&
           last->second.durability != durability;
  }

  // Whether a write of the key is waiting for a commit. The caller then queues later writes behind
  // that write, which would otherwise starve on a hot key.
  bool has_waiter(uint64_t key_hash) const { return waiters_.contains(key_hash); }
  void add_waiter(uint64_t key_hash) { ++waiters_[key_hash]; }
  void remove_waiter(uint64_t key_hash) {
    if (--waiters_.at(key_hash) == 0) waiters_.erase(key_hash);
  }

  // Forgets the changes of the turns up to `committed`. It also stops tracking keys if all of these
  // hold: expect_loose_write() has not been called since the last call, no write is waiting, and no
  // loose change (one that needs no majority) is still uncommitted.
  void forget_committed(uint64_t committed) {
    erase_if(last_changes_, [&](const auto& of) { return of.second.turn <= committed; });
    if (std::exchange(has_loose_write_, false) || !waiters_.empty()) return;
    const auto is_loose = [](const auto& of) { return of.second.durability == Durability::loose; };
    if (std::ranges::any_of(last_changes_, is_loose)) return;
    is_tracking_ = false;
    last_changes_ = {};
  }

 private:
  struct LastChange {
    uint64_t turn = 0;
    Durability durability = Durability::strict;
  };

  bool is_tracking_ = false, has_loose_write_ = false;
  uint64_t untracked_turn_ = 0;
  boost::unordered_flat_map<uint64_t, LastChange> last_changes_;
  boost::unordered_flat_map<uint64_t, size_t> waiters_;
};

}  // namespace quorate::coordinator
