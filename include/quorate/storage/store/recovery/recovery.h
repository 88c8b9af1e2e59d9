// recover() restores the shards of a process to the state that they had when the previous process
// ended.
//
// It first restores the clocks and counts that checkpoints saved of each slot; the keys stay cold.
// Then it replays every record of the journal (the write-ahead log) that those clocks do not cover.
// Records are routed by slot, because the number of shards may have changed. The journal is read in
// windows, and the cold rows that a window's records change are fetched together, in sorted order.
// If the keys exceed the memory limit after a window, they are saved and demoted.
//
// Thread: one, before the shards' threads start; nothing else may use the shards meanwhile. Errors:
// those of read_journals(), an unreadable row store, and a malformed record in an intact batch. See
// docs/internals/storage.md.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "quorate/runtime/error.h"
#include "quorate/runtime/files.h"
#include "quorate/storage/lmdb/row_store.h"
#include "quorate/storage/store/memory/cold_reader.h"
#include "quorate/storage/store/shard_store.h"

namespace quorate::storage {

struct RecoveryReport {
  uint64_t keys = 0;
  uint64_t records = 0;  // replayed from the journal
  uint64_t journal_bytes = 0;
  std::vector<std::string> torn;  // log lines about tails that were cut
  bool found_journal = false;
  // These three are as in JournalSurvey.
  uint64_t last_torn_generation = 0;
  bool has_damage = false;
  JournalEnds ends;
  // The database map that must be restored, because the transaction of a SWAPDB was not done.
  std::optional<std::string> undone_swap;
};

// Reads rows, in ascending order of their keys.
using FetchRows = std::function<std::vector<ColdResult>(std::vector<RowKey>)>;

struct RecoveryTask {
  runtime::FileSystem& files;
  const std::string& directory;  // of the journals
  RowStore& rows;
  FetchRows fetch;  // from `rows`; may use several threads
  std::span<ShardStore* const> shards;
  uint64_t generation;  // of the shards' own, new journals, which are not read
  bool repair;
  std::function<void(uint64_t done, uint64_t all)> progress = {};  // bytes of the journal
  // The window is large so that many of the rows that are fetched together share a page.
  size_t window_bytes = 16ull << 20;
  // Runs the shards' loops for a moment. Without it, recovery ignores their memory limit.
  std::function<void()> run_loops = {};
  // Other replicas can replace what a damaged journal has lost, so it is cut even without `repair`.
  bool has_replicas = false;
};

runtime::Result<RecoveryReport> recover(const RecoveryTask& task);

}  // namespace quorate::storage
