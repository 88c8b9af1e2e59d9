// DiskUse is a shard's knowledge of the disk: the size of the rows at its last commit, and the
// length of its journal. It applies the DiskBudget to that journal. Thread: the shard's.
#pragma once

#include <cstdint>

#include "quorate/storage/journal/journal.h"
#include "quorate/storage/store/checkpoints/disk_budget.h"
#include "quorate/storage/store/removal/cache_budget.h"
#include "quorate/storage/store/store_core.h"

namespace quorate::storage {

class DiskUse {
 public:
  // REQUIRES: `core` and `journal` outlive this.
  DiskUse(const StoreCore& core, Journal& journal, const RowStore::Statistics& rows)
      : core_(core), journal_(journal) {
    measure(rows);
  }

  void measure(const RowStore::Statistics& rows) {
    rows_ = rows;
    journal_file_bytes_ = journal_.file_bytes();
  }
  // Follows a change of the settings or of the measurement.
  void end_turn() {
    const DiskBudget now = budget();
    journal_bytes_max_ = now.journal_bytes();
    batch_bytes_max_ = now.batch_bytes();
    journal_.limit_segment_bytes(now.segment_bytes());
  }
  // REQUIRES: a durable checkpoint covers all records before the position.
  void truncate_journal(uint64_t position) {
    truncated_at_ = position;
    journal_.remove_before(position);
  }

  DiskBudget budget() const {
    return {core_.settings(), core_.shape().shards, rows_, journal_file_bytes_};
  }
  // Whether the rows of the whole node alone take more than `max-disk`.
  bool rows_exceed_limit() const {
    const uint64_t limit = core_.settings().disk_bytes_max;
    return limit != 0 && rows_.used_bytes > limit;
  }
  // Whether only a checkpoint can make room: by showing that the rows have shrunk below their
  // limit, or by freeing segments of a journal that refuses writes.
  bool needs_checkpoint() const {
    if (rows_exceed_limit() || (evicts(core_.settings()) && budget().excess_bytes() != 0))
      return true;
    return !journal_.accepts_writes() && journal_.statistics().segments > 1;
  }

  uint64_t batch_bytes_max() const { return batch_bytes_max_; }

  // The thresholds of the journal, in ascending order. A checkpoint is due when it has grown by
  // this much. It also grows during the checkpoint, and has two partly used segments.
  uint64_t journal_growth_max() const { return journal_bytes_max_ / 3; }
  // The checkpoint does not pause.
  bool is_journal_long() const { return journal_bytes() > journal_bytes_max_ / 2; }
  // Writers wait.
  bool is_journal_too_long() const { return journal_bytes() > journal_bytes_max_ / 4 * 3; }

 private:
  uint64_t journal_bytes() const { return journal_.end_position() - truncated_at_; }

  const StoreCore& core_;
  Journal& journal_;
  RowStore::Statistics rows_;
  uint64_t journal_file_bytes_ = 0;  // when `rows_` was measured
  uint64_t journal_bytes_max_ = UINT64_MAX;
  uint64_t batch_bytes_max_ = UINT64_MAX;
  uint64_t truncated_at_ = 0;
};

}  // namespace quorate::storage
