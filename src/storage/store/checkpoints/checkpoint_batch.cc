#include "storage/store/checkpoints/checkpoint_batch.h"

#include <algorithm>

#include "quorate/runtime/process.h"

#include "storage/store/checkpoints/segment_rows.h"

namespace quorate::storage {
namespace {

// LMDB copies each page it changes into memory until the commit, and keeps that memory: small
// transactions keep the process small (docs/internals/storage.md has the measurement).
constexpr uint64_t kTransactionBytesMin = 1ull << 20, kTransactionBytesMax = 8ull << 20;
// A buffer up to this size is kept for the next batch.
constexpr uint64_t kCapacityBytesMax = 16ull << 20;
constexpr uint64_t kStaleRowsPerCall = 4096;

}  // namespace

CheckpointBatch::CheckpointBatch(uint64_t full_bytes)
    : transaction_bytes(std::clamp(2 * full_bytes, kTransactionBytesMin, kTransactionBytesMax)) {}

void CheckpointBatch::clear() {
  bytes.clear();
  rows.clear();
  meta.clear();
  stale.clear();
  removed.clear();
  swept.clear();
  disk.reset();
  slots_end = 0;
  last = sweep_failed = false;
}

runtime::Status CheckpointBatch::write_rows(RowStore::WriteTransaction& to, size_t& row,
                                            size_t& stale_done, size_t rows_end) const {
  const std::string_view all(bytes.data(), bytes.size());
  runtime::PeriodicYield gives_way;
  for (;;) {
    while (stale_done < stale.size() && stale[stale_done].rows_begin == row) {
      const RowKey& of = stale[stale_done].of;
      auto erased = to.erase_slot(of.slot, of.db, kStaleRowsPerCall);
      if (!erased) return std::unexpected(erased.error());
      if (*erased == 0) ++stale_done;
    }
    if (row == rows_end) return {};
    const Row& of = rows[row++];
    const auto status =
        of.bytes == 0 ? to.erase(of.key) : to.put(of.key, all.substr(of.offset, of.bytes));
    if (!status) return status;
    gives_way.piece_done();
  }
}

runtime::Status CheckpointBatch::write(RowStore& store) {
  size_t row = 0, stale_done = 0, record = 0;
  while (record < meta.size()) {
    auto transaction = store.begin_write();
    if (!transaction) return std::unexpected(transaction.error());
    while (record < meta.size() && (*transaction)->dirty_bytes() < transaction_bytes) {
      const size_t rows_end = meta[record].rows_end;
      if (auto status = write_rows(**transaction, row, stale_done, rows_end); !status)
        return status;
      for (; record < meta.size() && meta[record].rows_end == rows_end; ++record) {
        const Meta& of = meta[record];
        if (auto status = (*transaction)->put_meta(of.name, of.value); !status) return status;
      }
    }
    if (auto status = (*transaction)->commit(); !status) return status;
  }
  sweep_failed = !erase_unused_segments(store, swept);
  if (bytes.capacity() > kCapacityBytesMax) bytes = {};  // slow, so it is done on this thread
  disk = store.statistics();
  return {};
}

}  // namespace quorate::storage
