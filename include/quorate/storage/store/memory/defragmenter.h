// Defragmenter moves the entries of a shard out of the allocator's sparse slabs, so that those
// pages return to the system.
//
// A store with a memory limit frees keys in no order. If the sizes of the new keys differ from
// those of the old ones, the old slabs stay in use with a few entries each, and the process
// outgrows its container although its keys keep the limit. So a pass over the table begins when the
// gaps in the allocator's pages exceed a sixteenth of the limit.
//
// It depends on the state of the process's allocator, so the simulator runs without it. Thread: the
// shard's. See docs/internals/eviction.md.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>

#include "quorate/runtime/loop.h"
#include "quorate/storage/store/shard_store.h"
#include "quorate/storage/store/table_scan.h"

namespace quorate::storage {

class Defragmenter {
 public:
  // REQUIRES: the store outlives it, and has finished its recovery.
  explicit Defragmenter(ShardStore& store);

 private:
  void check();
  void continue_pass();
  void move_if_sparse(const RowKey& place, Entry* entry);

  ShardStore& store_;
  StoreCore& core_;
  uint64_t changes_ = 0;  // the store's count at the last check
  uint64_t skipped_checks_ = 0;
  // The smallest gaps since the last pass, which could not close them.
  uint64_t lasting_gap_bytes_ = 0;
  std::optional<TableScan> pass_;
  uint64_t paused_us_ = 0;  // when the last step of a pass ended
  std::unique_ptr<runtime::Timer> check_timer_, pass_timer_;
};

}  // namespace quorate::storage
