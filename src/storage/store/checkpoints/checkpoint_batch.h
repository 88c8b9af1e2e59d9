// CheckpointBatch holds the rows that a checkpoint has copied, to be written together with the
// clocks and counts of their slots (checkpointer.h). Thread: the shard's fills it, and does not
// touch it while the checkpoint thread runs write().
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/runtime/error.h"
#include "quorate/storage/lmdb/row_store.h"
#include "quorate/storage/value/entry_codec.h"

namespace quorate::storage {

struct CheckpointBatch {
  struct Row {
    RowKey key;
    size_t offset = 0, bytes = 0;  // a row of 0 bytes is erased
  };
  struct Meta {
    std::string name, value;
    size_t rows_end = 0;  // the rows before it belong to its slot or earlier ones
  };
  struct Stale {
    RowKey of;              // (slot, db) whose rows predate a flush
    size_t rows_begin = 0;  // to be erased before this row
  };
  struct Removed {
    uint16_t slot = 0, db = 0;
    std::string key;
  };
  // `full_bytes` is the size at which the checkpoint writes the batch.
  explicit CheckpointBatch(uint64_t full_bytes);

  const uint64_t transaction_bytes;  // the limit on one transaction's dirty pages
  RowBytes bytes;
  std::vector<Row> rows;
  std::vector<Meta> meta;
  std::vector<Stale> stale;
  std::vector<Removed> removed;  // tombstones to forget after the commit
  std::vector<uint16_t> swept;   // complete slots whose unused segments are to be erased
  bool sweep_failed = false;
  unsigned slots_end = 0;                    // slots below are complete
  std::optional<RowStore::Statistics> disk;  // after the commit
  bool last = false;

  // Adds a row that consists of `bytes` from `begin` to the end.
  void end_row(const RowKey& key, size_t begin) {
    rows.push_back({key, begin, bytes.size() - begin});
  }
  void add_row(const RowKey& key, std::string_view value) {
    bytes.insert(bytes.end(), value.begin(), value.end());
    end_row(key, bytes.size() - value.size());
  }
  bool empty() const { return meta.empty() && swept.empty(); }
  uint64_t memory_bytes() const {
    return bytes.size() + rows.size() * sizeof(Row) + removed.size() * sizeof(Removed);
  }
  // Empties the batch but keeps its memory, because the next batch is about as large and fresh
  // memory costs a fault per page.
  void clear();
  // Writes the batch in one or more transactions, none of which separates a slot's rows from its
  // meta records. It may be retried after a failure.
  runtime::Status write(RowStore& store);

 private:
  runtime::Status write_rows(RowStore::WriteTransaction& to, size_t& row, size_t& stale_done,
                             size_t rows_end) const;
};

}  // namespace quorate::storage
