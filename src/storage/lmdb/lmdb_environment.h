// LmdbEnvironment opens and owns the LMDB environment of a row store, translates its errors, and
// tracks its memory mapping.
//
// It has two named databases, "rows" and "meta". They are separate so that a scan never meets a
// meta record and the row count is exact, at a cost of two pages per commit. Thread: any, once
// open; only the single writer sets `writing`.
#pragma once

#include <atomic>
#include <cstdint>
#include <lmdb.h>
#include <memory>
#include <string>

#include "quorate/runtime/error.h"
#include "quorate/storage/lmdb/row_store.h"

#include "storage/lmdb/lmdb_readers.h"
#include "storage/lmdb/lost_pages.h"
#include "storage/lmdb/lost_rows.h"

namespace quorate::storage {

struct CloseLmdbCursor {
  void operator()(MDB_cursor* cursor) const { mdb_cursor_close(cursor); }
};
using LmdbCursor = std::unique_ptr<MDB_cursor, CloseLmdbCursor>;

struct LmdbEnvironment {
  struct Close {
    void operator()(MDB_env* environment) const { mdb_env_close(environment); }
  };

  std::string directory;
  std::unique_ptr<MDB_env, Close> handle;
  MDB_dbi rows = 0;
  MDB_dbi meta = 0;
  size_t page_bytes = 0;
  // The file's mapping. A pointer into it refers to a committed page, and any other to a dirty
  // page.
  char* map_begin = nullptr;
  char* map_end = nullptr;
  LostPages lost_pages;  // must be destroyed before `handle`, which unmaps the file
  LostRows lost_rows;
  LmdbReaders readers;
  std::atomic<bool> writing = false;
  std::atomic<bool> broken = false;  // LMDB rejects every call until it is reopened

  // REQUIRES: called once, on a new object.
  runtime::Status open(const RowStore::Options& options);

  bool maps(const void* address) const { return address >= map_begin && address < map_end; }
  runtime::Result<LmdbCursor> open_cursor(MDB_txn* transaction, MDB_dbi database) const;
  int descriptor() const;  // the file descriptor of data.mdb
  runtime::Status extend_to_last_page() const;
  int reason_of_failed_write() const;
  void note_failed_commit();
  uint64_t file_bytes() const;
  RowStore::Statistics statistics() const;

  // Converts LMDB's `result` to "<what> in <directory>: <reason>", with a code from row_store.h.
  std::unexpected<runtime::Error> failure(int result, const char* what) const;
  std::unexpected<runtime::Error> damage(const char* what) const;

 private:
  runtime::Status prepare_lock_file(unsigned readers) const;
  runtime::Status sync_directories() const;
  runtime::Status open_handle(const RowStore::Options& options);
  runtime::Status open_databases();
  runtime::Status locate_map();
};

// Keeps the environment from being reopened while a transaction uses it.
using EnvironmentRef = std::shared_ptr<LmdbEnvironment>;

}  // namespace quorate::storage
