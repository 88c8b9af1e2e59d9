// load_portion() brings the keys of one slot and database into memory, a portion at a time in the
// order of their hashes, for callers that must visit every key.
//
// It scans the portion's rows to learn which keys are cold, and then loads those in the ordinary
// way (residency.h), which is safe against concurrent changes. The slot is pinned from before the
// scan until the callback returns. So each key of the portion was in memory from the start, or has
// a row that the scan sees, or is new. Thread: the shard's. See docs/internals/storage.md.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <vector>

#include "quorate/runtime/error.h"

namespace quorate::storage {

class ShardStore;

struct Portion {
  static constexpr size_t kRowsMax = 256, kBytesMax = 256u << 10;

  std::optional<uint64_t> end;       // the hash at which the next portion begins, if there is one
  std::vector<uint64_t> unreadable;  // the hashes of damaged rows that may hold keys of it
};
using PortionLoaded = std::move_only_function<void(runtime::Result<Portion>)>;

// Loads the portion that begins at the hash `from`. While `done` runs, all its keys are in memory,
// except those of unreadable rows. `done` is called at once if no key is cold.
void load_portion(ShardStore& store, uint16_t slot, uint16_t db, uint64_t from, PortionLoaded done);

}  // namespace quorate::storage
