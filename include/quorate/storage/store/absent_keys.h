// AbsentKeys tells WATCH whether a key that is absent has existed in the meantime
// (docs/internals/connections.md, "WATCH"). Such a key may leave no trace in the store.
//
// A watched key has a *ticket*, which ends when the key is created. Only the node that has issued
// it knows it, so every replica also remembers the latest removals. Thread: the shard's.
#pragma once

#include <array>
#include <boost/unordered/unordered_flat_map.hpp>
#include <cstdint>
#include <vector>

#include "quorate/object/dot.h"
#include "quorate/object/hlc.h"
#include "quorate/object/key.h"

namespace quorate::storage {

class AbsentKeys {
 public:
  // At least so many tickets are kept, and about so many removals.
  static constexpr size_t kRemembered = 65'536;

  // REQUIRES: `actors` outlives it.
  explicit AbsentKeys(const object::ActorTable& actors) : actors_(actors) {}

  // Returns the same number until the key is created. REQUIRES: the key is absent.
  uint64_t ticket_of(const object::Key& key);
  // Returns whether the key had a ticket.
  bool end_ticket(const object::Key& key) {
    if (tickets_[0].empty() && tickets_[1].empty()) [[likely]]
      return false;
    return tickets_[0].erase(key.id()) + tickets_[1].erase(key.id()) != 0;
  }

  void note_removed(const object::Key& key, object::ActorId author, object::Hlc time);
  // Keys that were removed until now may be unknown to this replica.
  void note_unknown_removals(uint64_t now_ms);
  // Like that, for the keys of a slot that was emptied just now, by whatever clock its leader has.
  void note_flush(uint16_t slot, uint64_t now_ms);

  // A reading of one node's clock.
  struct Moment {
    object::Hlc time = 0;
    uint64_t clock = 0;  // clock_of() the node's actor
  };
  uint64_t clock_of(object::ActorId actor) const { return actors_.digest({actor, 0}); }
  // Whether a change may have been made after the moment.
  bool may_follow(object::ActorId author, object::Hlc time, const Moment& moment) const;
  bool may_be_removed_since(const object::Key& key, const Moment& moment) const;

 private:
  // A node whose clock differs by more than this does not lead.
  static constexpr uint64_t kSkewMs = 3000;
  static constexpr size_t kRings = 256;

  using Tickets = boost::unordered_flat_map<uint64_t, uint64_t>;
  struct Removed {
    uint64_t id = 0;
    object::Hlc time = 0;
    object::ActorId author{};
  };
  // The removals are divided by their hash, so that a search is short and needs no index.
  struct Ring {
    std::vector<Removed> removals;
    uint64_t written = 0;
    object::Hlc forgotten = 0;  // the latest that it no longer has
  };

  const object::ActorTable& actors_;
  std::array<Tickets, 2> tickets_;  // the current generation, and the previous one
  uint64_t last_ticket_ = 0;
  std::vector<Ring> rings_;  // empty before the first removal
  object::Hlc known_since_ = 0;
  std::vector<object::Hlc> slots_known_since_;  // empty before the first flush
};

}  // namespace quorate::storage
