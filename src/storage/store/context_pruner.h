// ContextPruner removes the causal contexts of keys once their slot clock covers them.
//
// A key that is copied from another replica has that replica's slot clock as its context. When the
// whole slot has arrived, the context says nothing new. Without it the key takes less memory, and
// is read and written on the fast paths.
//
// This is no change of the key, and has no journal record. Thread: the shard's. See
// docs/internals/merging.md.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "quorate/storage/store/shard_store.h"

namespace quorate::storage {

class ContextPruner {
 public:
  explicit ContextPruner(ShardStore& store) : store_(store), core_(store.core()) {}

  // REQUIRES: recovery has finished.
  void start();
  // Notes that the key has a context, or is about to get one.
  void add(const object::Key& key);

 private:
  using SlotAndDb = std::pair<uint16_t, uint16_t>;

  void schedule(uint64_t delay_us);
  void continue_pass();
  void prune(const object::Key& key, Entry* entry);

  ShardStore& store_;
  StoreCore& core_;
  std::map<SlotAndDb, std::vector<uint64_t>> hashes_;  // the keys that wait for a pass
  SlotAndDb next_;                                     // where the running pass continues
  size_t waiting_slots_ = 0;                           // those that it has skipped
  std::unique_ptr<runtime::Timer> timer_;              // runs while keys wait
  uint64_t pause_us_ = 0;                              // between two passes; 0 before start()
  std::string scratch_;
};

}  // namespace quorate::storage
