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
  // Whether discarding the tail would overwrite the key: it has a strict change and no loose one
  // (Durability). If its slot has a strict flush, the whole slot must have no loose change.
  bool is_strict(const Name& name) const;

  std::set<Name> strict, loose;
  object::SlotSet slots, loose_slots;  // with strict changes, and with loose ones
  object::SlotSet flushed;             // with a strict flush
  std::set<storage::RecordId> outcomes;
  bool has_discards = false;  // Some keys were replaced to discard another tail.
};

class Tail {
 public:
  // Gets true if the keys can be sent, and false if an election could still discard their changes.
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
  // Whether has_strict_change() holds for the key, and the term in which it could commit has ended.
  bool is_stale(const object::Key& key) const;
  bool is_frozen() const { return !is_live_; }
  // Counts the calls of resolve() and remove() that may have taken keys out of the tail.
  uint64_t resolutions() const { return resolutions_; }

  // ---- a live tail
  // Unfreezes the tail, so that it tracks the uncommitted changes of `term`. REQUIRES: the tail is
  // empty, or it already belongs to `term` and tear() has not marked it.
  void follow(const storage::Ballot& term);
  void add(uint64_t turn, const object::Change& change, Durability durability);
  void add(uint64_t turn, const storage::RecordId& outcome);
  void add(uint64_t turn, std::string_view keys);
  // Removes the keys of the committed turns up to `turn`, and calls their waiters. It does nothing
  // if the tail is of another term, is torn (tear()), or has had extend() since the last follow().
  void commit(const storage::Ballot& term, uint64_t turn);
  void freeze();

  // ---- a frozen tail
  // Marks the encoded keys as uncommitted here, before they are copied from another replica.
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
  // If has_strict_change() holds for the key, records that the key also has this change, which
  // needs no majority. Discarding the tail then merges the key instead of overwriting it.
  void protect(const object::Change& change);
  // Whether to refuse a change from anti-entropy or read repair, which discarding the tail would
  // lose. True if is_stale() holds for its key and allow_repairs() has not named `from`.
  bool refuses_repair(const object::Change& change, const object::NodeId& from) const;
  // Tells `done` whether the key is allowed to be sent to `to`. A key with has_strict_change()
  // waits for the commit, or, if the tail is frozen, is sent only to the nodes of share_with(). A
  // key without a name stands for all keys of its slot.
  void when_shareable(const object::NodeId& to, const object::Key& key, Shareable done);
  // Calls `done` with true once all changes now in the tail have committed, or with false if the
  // tail is frozen before that. An empty tail gives true at once.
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
