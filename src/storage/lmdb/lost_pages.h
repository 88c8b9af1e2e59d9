// LostPages lets the process survive read errors in data.mdb, by substituting a marker for each
// page that the disk cannot read.
//
// LMDB reads through a memory mapping, so a read error raises SIGBUS. The signal handler cannot
// jump out of LMDB, which may hold its lock. Instead it maps a *lost page* marker over the
// unreadable page, and the read continues. LMDB returns MDB_PAGE_NOTFOUND when it meets a marker in
// the tree, and a marker inside a value causes a checksum mismatch.
//
// A lookup that began before a marker was mapped may have read parts of both pages, so its result
// is reliable only if changes() has not changed. The same holds for a whole write transaction,
// which must not be committed otherwise. Thread: any; watch() and restore() from one at a time.
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <string>

#include "quorate/runtime/error.h"

namespace quorate::storage {

class LostPages {
 public:
  LostPages() = default;
  ~LostPages();
  LostPages(const LostPages&) = delete;
  LostPages& operator=(const LostPages&) = delete;

  // Starts handling this thread's faults at any address, until watch() or the destructor is called.
  runtime::Status begin();
  // From now on, handles the faults of any thread in the mapping of `file` at `address`.
  runtime::Status watch(char* address, size_t map_bytes, size_t page_bytes, int file);

  uint64_t changes() const { return changes_.load(std::memory_order_acquire); }
  // Removes the markers by mapping the file again. The pages may be readable or rewritten by now.
  void restore();

  // Maps a marker over the page at `address`. Returns false if the address is outside this mapping.
  // Async-signal-safe.
  bool cover(char* address);

  // Returns the bytes of a marker page.
  static std::string image(size_t page_bytes);

 private:
  runtime::Status make_image(size_t page_bytes);
  bool map_file();

  std::atomic<char*> begin_ = nullptr;  // the start of the mapping; null until it is known
  std::atomic<char*> end_ = nullptr;
  size_t page_bytes_ = 0;
  int file_ = -1;
  int image_ = -1;  // a memfd that contains one marker page
  std::atomic<uint64_t> changes_ = 0;
  std::atomic<unsigned> covered_ = 0;
};

}  // namespace quorate::storage
