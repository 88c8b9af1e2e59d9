// ColdReader is the thread pool that reads rows from disk, so that the shards need not block.
//
// A shard passes the keys that one turn missed and suspends their commands. One task on the shard's
// executor delivers all results. Batches are sorted, and a large one is divided among the threads.
// A read sees everything that was committed before the call, but calls may complete out of order. A
// thread keeps one read transaction while it has work, and refreshes it for each part. It closes
// the transaction when it is idle, because an open snapshot keeps LMDB from reusing old pages.
//
// Thread: read(), scan() and set_delay_us() may be called from any. Stop the pool's threads first,
// then destroy the reader, then the row store; reads that are still queued never complete. Errors
// are reported per row. Units: bytes, microseconds. See ARCHITECTURE.md and
// docs/internals/storage.md.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "quorate/runtime/error.h"
#include "quorate/runtime/executor.h"
#include "quorate/storage/lmdb/row_store.h"
#include "quorate/storage/value/entry.h"

namespace quorate::storage {

struct ColdResult {
  enum class Kind : uint8_t {
    found,
    absent,
    damaged,  // the row's checksum is wrong: its value is unknown
    failed,   // the store could not be read: see `error`
  };
  RowKey key;
  Kind kind = Kind::failed;
  std::string row;       // if found; Prepare may have changed it
  runtime::Error error;  // if failed
  // The entries that Prepare has decoded from the row, if any.
  std::vector<OwnedEntry> entries = {};
};

class ColdReader {
 public:
  // Results are in ascending order of their keys.
  using Done = std::move_only_function<void(std::vector<ColdResult>)>;
  // Called for each row that was found, on the thread and in the transaction that read it.
  using Prepare = std::function<void(ColdResult&, RowStore::ReadTransaction&)>;
  using ScanDone = std::move_only_function<void(std::vector<ColdResult>, bool more)>;
  // Blocks the pool thread that calls it.
  using Pause = std::function<void(uint64_t delay_us)>;

  // A batch of up to this many keys is read by a single thread.
  static constexpr size_t kPartKeys = 32;

  // `pool` has one executor per thread, or per actor of the simulator. `pause` implements
  // set_delay_us(). REQUIRES: the pool is not empty.
  ColdReader(RowStore& store, const std::vector<runtime::Executor*>& pool, Pause pause = {});
  ~ColdReader();
  ColdReader(const ColdReader&) = delete;
  ColdReader& operator=(const ColdReader&) = delete;

  // Delivers one result per key. Equal keys get equal results.
  void read(std::vector<RowKey> keys, runtime::Executor& reply_to, Done done, Prepare prepare = {});

  // Reads one row synchronously on the calling thread.
  ColdResult read_blocking(const RowKey& key, const Prepare& prepare = {}) const;

  // Reads the rows of one slot and database, beginning at `from`. It stops after `rows_max` rows,
  // or once they have `bytes_max` bytes, so it returns at least one row if there is one. `more`
  // says whether rows follow the last result. After a failure, the last result has the error, with
  // `from` or the last key, and `more` is false.
  void scan(RowKey from, size_t rows_max, size_t bytes_max, runtime::Executor& reply_to,
            ScanDone done, Prepare prepare = {});

  // Does the same for several slots and databases, one after the other, within the same limits.
  void scan_all(std::vector<RowKey> from, size_t rows_max, size_t bytes_max,
                runtime::Executor& reply_to, ScanDone done, Prepare prepare = {});

  // Delays every part of a read, so that tests can simulate a slow disk. 0 ends the delay.
  void set_delay_us(uint64_t delay_us);

 private:
  struct Pool;
  std::shared_ptr<Pool> pool_;
};

}  // namespace quorate::storage
