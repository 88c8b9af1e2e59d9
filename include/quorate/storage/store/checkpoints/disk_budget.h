// DiskBudget is a snapshot of how a node divides its disk between the rows and the journals.
//
// The total is the space that the file system has for this node or, for a cache, `max-disk` if that
// is less. The rows may take nine tenths. The journals get the rest, or more while the rows leave
// it free. Thread: any. Units: bytes. See docs/internals/eviction.md.
#pragma once

#include <cstdint>

#include "quorate/storage/lmdb/row_store.h"
#include "quorate/storage/store/store_settings.h"

namespace quorate::storage {

class DiskBudget {
 public:
  // `journal_bytes` is the size of one shard's journal files when `rows` was measured.
  DiskBudget(const StoreSettings& settings, unsigned shards, const RowStore::Statistics& rows,
             uint64_t journal_bytes);

  // What one shard's journal may take, and the largest segment that this allows.
  uint64_t journal_bytes() const;
  uint64_t segment_bytes() const { return segment_bytes_; }
  // The largest batch of a checkpoint. LMDB keeps the old pages of its last commits, which must
  // fit into the spare space.
  uint64_t batch_bytes() const;

  // What the rows of all shards may take in a cache, and by how much they exceed that.
  uint64_t row_bytes() const { return row_bytes_; }
  uint64_t excess_bytes() const { return used_bytes_ > row_bytes_ ? used_bytes_ - row_bytes_ : 0; }
  // How many bytes a cache evicts for each byte that it writes. The ratio rises from 0, where the
  // rows take 90 % of their share, to 2 where they take all of it.
  double eviction_ratio() const;

 private:
  uint64_t shards_, used_bytes_, file_bytes_;
  uint64_t total_bytes_, row_bytes_, segment_bytes_;
};

}  // namespace quorate::storage
