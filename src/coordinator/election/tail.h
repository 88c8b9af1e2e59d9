// Tail is Raft's uncommitted log suffix for a replica that keeps no log: the keys whose changes are
// not known to be committed. It keeps those changes from spreading (docs/internals/elections.md).
//
// Invariant: every strict change (one that needs a majority) outside the tail is committed.
// Anti-entropy and read repair may therefore merge whatever a replica sends them, provided that it
// sends no key of its tail.
//
// The tail is *live* during its term. Afterwards it is *frozen*, until an election adopts it or
// discards it by replacing its keys with another replica's. It is *torn* while that is half done.
// Uncommitted outcomes of distributed transactions belong to it too.
//
//   keys = (flags u8, slot, database, name sized) …
//
// Thread: the shard's.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "quorate/object/change.h"
#include "quorate/object/key.h"
#include "quorate/object/slot_set.h"
#include "quorate/repair/slot_messages.h"
#include "quorate/storage/store/consensus/election_state.h"
#include "quorate/storage/store/consensus/intent_table.h"

#include "coordinator/election/election_messages.h"

namespace quorate::coordinator {

// A strict change needs a majority, and is discarded if it does not commit. A loose change may be
// acknowledged without one, and always merges.
enum class Durability : uint8_t { strict, loose };

struct TailKeys {
  using Name = repair::KeyName;

  // Adds encoded keys. Returns false if they are malformed, or not all of this shard.
  [[nodiscard]] bool add(std::string_view encoded, const storage::StoreShape& shape);
  // Whether the key has only strict changes, so that discarding the tail would replace it.
  bool is_strict(const Name& name) const;

  std::set<Name> strict, loose;
  object::SlotSet slots, loose_slots;  // with strict changes, and with loose ones
  object::SlotSet flushed;             // with a strict flush
  std::set<storage::RecordId> outcomes;
  bool has_discards = false;  // Some keys were replaced to discard another tail.
};

class Tail {
 public:
  // A callback that gets true if the keys may be sent, and false if they may still be discarded.
  using Shareable = std::move_only_function<void(bool)>;

  // The tail begins frozen. REQUIRES: the state outlives it.
  Tail(storage::ElectionState& state, const storage::StoreShape& shape)
      : state_(state), shape_(shape) {}

  bool empty() const { return state_.tail().empty(); }
  const TailKeys& keys() const;
  std::string encoded() const;
  std::string encoded(const object::SlotSet& slots) const;
  // Returns the keys of the last turn, if it has this number.
  std::string_view encoded(uint64_t turn) const;
  bool has_strict_change(const object::Key& key) const;
  // Whether the key has a strict change that can no longer commit in its term.
  bool is_stale(const object::Key& key) const;
  bool is_frozen() const { return !is_live_; }
  // Counts how often keys have left a frozen tail.
  uint64_t resolutions() const { return resolutions_; }

  // ---- a live tail
  // Makes the tail live in this term. REQUIRES: it is empty, or of that term and not torn.
  void follow(const storage::Ballot& term);
  void add(uint64_t turn, const object::Change& change, Durability durability);
  void add(uint64_t turn, const storage::RecordId& outcome);
  void add(uint64_t turn, std::string_view keys);
  // Removes the keys of the term's turns up to this one, which have committed.
  void commit(const storage::Ballot& term, uint64_t turn);
  void freeze();

  // ---- a frozen tail
  // Adds keys that are about to be copied.
  void extend(std::string_view keys);
  // Marks the tail as torn, so that no election adopts it until resolve(). Call it before its keys
  // are changed one by one.
  void tear();
  void note_discard();
  // Replaces the tail's contents with `keys`, as turn 0 of `term`. The tail is then no longer torn.
  void resolve(const storage::Ballot& term, std::string keys);
  // Removes the keys of these slots, because another tail has them now or the slots are dropped.
  void remove(const object::SlotSet& slots);
  void remove(const std::set<TailKeys::Name>& names);
  // Lets the node fetch the tail's keys until the next freeze() or follow(). REQUIRES: that node
  // has added them to its own tail.
  void share_with(const object::NodeId& node) { shared_with_.push_back(node); }
  // Accepts repairs of the tail's keys from these nodes, until the next freeze() or extend().
  void allow_repairs(std::vector<object::NodeId> from) { repaired_by_ = std::move(from); }

  // ---- changes and requests of other nodes
  // Notes a loose change of a key in the tail. Discarding the tail then merges that key instead of
  // replacing it, so that the change survives.
  void protect(const object::Change& change);
  // Whether a change from anti-entropy or read repair must be refused. It must if its key is in a
  // frozen tail, because discarding the tail would lose the change. See allow_repairs().
  bool refuses_repair(const object::Change& change, const object::NodeId& from) const;
  // Calls `done`, perhaps at once, with whether the key may be sent to the node. It waits for the
  // key's pending commit. A key without a name stands for all keys of its slot.
  void when_shareable(const object::NodeId& to, const object::Key& key, Shareable done);
  // Like when_shareable(), but for all keys of the tail, and for a receiver outside the cluster.
  void when_committed(Shareable done);

 private:
  struct Waiter {
    uint64_t turn = 0;
    Shareable done;
  };

  void label(storage::Ballot term, bool torn);

  storage::ElectionState& state_;
  const storage::StoreShape shape_;
  bool is_live_ = false;
  bool has_copies_ = false;  // It has keys from other tails, which commit() must not remove.
  std::vector<object::NodeId> shared_with_, repaired_by_;
  std::deque<Waiter> waiters_;  // only while the tail is live
  uint64_t resolutions_ = 0;
  size_t last_key_bytes_ = 0;  // the size of the key that add() has encoded last
  mutable TailKeys keys_;
  mutable std::optional<uint64_t> decoded_version_;  // the version of the tail in keys_
};

}  // namespace quorate::coordinator
