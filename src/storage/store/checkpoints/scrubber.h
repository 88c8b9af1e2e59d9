// Scrubber slowly reads all rows of a shard, to find damage in those that no command reads. A
// cluster can then repair them before another copy is damaged, too (docs/internals/storage.md,
// "Damaged data"). It does not read the segments of large collections.
//
// Thread: the shard's; the rows are read on a cold-read thread.
#pragma once

#include <cstdint>
#include <memory>
#include <vector>

#include "quorate/storage/store/shard_store.h"

namespace quorate::storage {

class Scrubber {
 public:
  explicit Scrubber(ShardStore& store) : store_(store) {}

  // Does nothing unless the settings have a period.
  void start();

 private:
  void begin_pass_after(uint64_t delay_us);
  void read_some();
  void check(const std::vector<ColdResult>& rows, bool has_more, const RowKey& next);

  ShardStore& store_;
  RowKey next_;  // Its slot is beyond the last one at the end of a pass.
  std::unique_ptr<runtime::Timer> timer_;
};

}  // namespace quorate::storage
