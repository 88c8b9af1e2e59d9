// RemovalMemory: which tombstones must stay, and which may go although there are replicas.
//
// A tombstone is there for replicas that have not heard of the removal. Once all have, what is
// absent is known to be removed by the slot's clock alone. A tombstone that may go is erased at
// once if its key has no row. Otherwise it is marked dirty, and the next checkpoint erases both.
// Thread: the shard's.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <utility>
#include <vector>

#include "quorate/object/causal_context.h"
#include "quorate/storage/lmdb/row_store.h"
#include "quorate/storage/store/shard_store.h"

namespace quorate::storage {

class RemovalMemory {
 public:
  explicit RemovalMemory(ShardStore& store) : store_(store) {}

  // See ShardStore::forget_removals().
  void let_go(uint16_t slot, const object::CausalContext& had_by_all, ShardStore::Forgotten done);
  // The slot is no longer held here.
  void forget(uint16_t slot);
  bool must_stay(uint16_t slot, const EntryState& tombstone) const;

 private:
  size_t index_of(uint16_t slot) const { return slot / store_.shape().shards; }
  bool all_had(uint16_t slot, object::Dot dot) const;
  struct Walk {
    RowKey at;
    size_t kept = 0;
    ShardStore::Forgotten done;
  };
  void go_on(Walk walk);
  void go_on_later(Walk walk);
  void load(Walk walk);
  void release(Walk& walk, std::optional<uint64_t> end, size_t& budget);

  ShardStore& store_;
  std::vector<object::CausalContext> had_by_all_;         // by slot; empty until the first sweep
  std::vector<std::pair<uint64_t, Entry*>> without_row_;  // scratch
};

}  // namespace quorate::storage
