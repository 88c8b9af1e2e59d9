// The RowStore is the sorted on-disk store of all keys, implemented as an LMDB environment.
//
// Rows are ordered by (slot, db, hash). A row's value contains all keys with that hash, chained if
// they collide, and has a CRC32C. A few named *meta records* are stored next to the rows and commit
// atomically with them. A committed transaction is durable: LMDB runs with its default flags,
// without NOSYNC or WRITEMAP. The store knows nothing about entries, clocks or the journal.
//
// Thread: one writer at a time (the checkpoint thread) and any number of readers, with one
// ReadTransaction per thread. Views returned by a transaction are valid until it ends. Errors:
// ENOSPC for a full disk or map, EIO, and kDamaged for structural damage (MDB_CORRUPTED,
// MDB_INVALID …). See docs/internals/storage.md.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "quorate/runtime/error.h"

namespace quorate::storage {

struct RowKey {
  uint16_t slot = 0;
  uint16_t db = 0;
  uint64_t hash = 0;
  auto operator<=>(const RowKey&) const = default;
};

inline constexpr int kDamaged = 1'000'001;

class RowStore {
 public:
  struct Options {
    std::string directory;
    uint64_t map_bytes = 1ull << 44;  // reserved address space, which limits the file size
    bool sync = true;                 // false only in the simulator, which models durability itself
    unsigned readers_max = 126;
    // With less free space on the disk, begin_write() waits for the readers of earlier snapshots,
    // so that LMDB can reuse their pages and need not extend the file.
    uint64_t scarce_bytes = 0;
  };
  // Creates the environment if it does not exist.
  static runtime::Result<std::unique_ptr<RowStore>> open(const Options& options);
  // Returns a store that is always empty, and discards what is written to it.
  static std::unique_ptr<RowStore> make_null();
  virtual ~RowStore() = default;

  // The destructor aborts the transaction unless it was committed.
  class WriteTransaction {
   public:
    virtual ~WriteTransaction() = default;
    // `value` has no checksum; the store adds it and verifies it on reads.
    virtual runtime::Status put(const RowKey& key, std::string_view value) = 0;
    virtual runtime::Status erase(const RowKey& key) = 0;  // no error if absent
    // Erases up to `rows_max` rows of (slot, db) and returns how many. Call it until it returns 0.
    virtual runtime::Result<uint64_t> erase_slot(uint16_t slot, uint16_t db, uint64_t rows_max) = 0;
    virtual runtime::Status put_meta(std::string_view name, std::string_view value) = 0;
    virtual runtime::Status erase_meta(std::string_view name) = 0;
    // An estimate of the bytes that this transaction has dirtied. The caller uses it to bound the
    // size of a commit.
    virtual uint64_t dirty_bytes() const = 0;
    virtual runtime::Status commit() = 0;
  };
  virtual runtime::Result<std::unique_ptr<WriteTransaction>> begin_write() = 0;

  struct Row {
    RowKey key;
    std::string_view value;
    bool damaged = false;  // the row is corrupt or lost: its value is unknown, not absent
  };
  class ReadTransaction {
   public:
    virtual ~ReadTransaction() = default;
    virtual runtime::Result<std::optional<Row>> get(const RowKey& key) = 0;
    // Visits the rows with key >= from in ascending order, until visit returns false.
    virtual runtime::Status scan(const RowKey& from,
                                 const std::function<bool(const Row&)>& visit) = 0;
    virtual runtime::Result<std::optional<std::string>> get_meta(std::string_view name) = 0;
    // Visits the meta records whose names begin with `prefix`, in order.
    virtual runtime::Status scan_meta(
        std::string_view prefix,
        const std::function<void(std::string_view name, std::string_view value)>& visit) = 0;
    // Switches to the newest committed snapshot, which invalidates all views.
    virtual runtime::Status refresh() = 0;
  };
  virtual runtime::Result<std::unique_ptr<ReadTransaction>> begin_read() = 0;

  struct Statistics {
    uint64_t rows = 0;
    uint64_t used_bytes = 0;  // pages in use, free pages excluded
    uint64_t file_bytes = 0;
    // The free space of the file system, if it reports any size.
    std::optional<uint64_t> free_bytes = {};
  };
  virtual Statistics statistics() const = 0;
};

}  // namespace quorate::storage
