// PreparedChanges: what an operation over several nodes has changed on this shard so far, which no
// other client sees before it is decided (docs/internals/cluster.md, "Whole operations").
//
//   begin()   the keys are as the operation has left them
//   …         its commands run
//   end()     the keys are as they are for all others
//
// A script has a trial for each of its time slices, and for each call to another node. So the work
// to resume a key must not grow with the number of its changes: the entry that a trial has made is
// kept for the next one. Only a collection that was changed in place has its changes replayed,
// until that has cost more than a copy, which is then kept.
//
// Thread: the shard's; begin() and end() in one turn.
#pragma once

#include <boost/unordered/unordered_flat_map.hpp>
#include <cstdint>
#include <deque>
#include <span>
#include <string>
#include <vector>

#include "quorate/object/change.h"
#include "quorate/object/codec.h"
#include "quorate/storage/store/shard_store.h"

namespace quorate::coordinator {

// Changes of one slot, as a batch (object/change.h). They are kept apart because each slot may come
// to have another coordinator.
//
//   changes = slots varint, (slot varint, batch sized) …
struct SlotChanges {
  uint16_t slot = 0;
  std::string batch;
};
void encode_changes(std::span<const SlotChanges> changes, object::ByteWriter& out);
// `in` fails if they are malformed.
std::vector<SlotChanges> decode_changes(object::ByteReader& in);

class PreparedChanges final : private storage::PrepareObserver {
 public:
  PreparedChanges(storage::ShardStore& store, const object::ActorTable& actors)
      : store_(store), actors_(actors) {}

  // REQUIRES: the operation alone may change the keys that it uses.
  void begin() {
    ++trials_;
    store_.begin_prepare(*this);
  }
  void end();
  bool empty() const { return changes_.empty(); }
  // Those that came since it was called last.
  std::vector<SlotChanges> take_new();
  // They were made.
  void clear();
  // What resuming keys has cost in all trials: changes replayed, elements copied, and runs of dots
  // added to slot clocks.
  uint64_t resume_work() const { return resume_work_; }

 private:
  struct OfKey {
    std::vector<size_t> changes;  // places of those that `kept` lacks
    uint64_t trial = 0;           // that used it last
    uint64_t applied = 0;         // changes, in all trials
    storage::OwnedEntry kept = nullptr;
  };
  // The dots of all kept entries of a slot. Those of one key alone would have a gap wherever
  // another key was changed.
  struct OfSlot {
    object::CausalContext dots;
    uint64_t trial = 0;  // that added them to the slot clock last
  };

  void lend_kept(const object::Key& key, storage::OwnedEntry entry);
  void changed(const object::Change& change) override;
  void used(const object::Key& key) override;
  void given_back(const object::Key& key, storage::OwnedEntry entry) override;

  storage::ShardStore& store_;
  const object::ActorTable& actors_;
  std::deque<object::KeptChange> changes_;
  boost::unordered_flat_map<uint64_t, OfKey> keys_;  // by their hash and database
  boost::unordered_flat_map<uint16_t, OfSlot> slots_;
  std::vector<size_t> newly_kept_;  // places of changes, while a trial ends
  uint64_t trials_ = 0, resume_work_ = 0;
  size_t taken_ = 0;  // of the changes
};

}  // namespace quorate::coordinator
