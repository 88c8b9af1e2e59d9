// LostPages: stands in for the pages of data.mdb that the disk does not give back.
//
// LMDB reads through a map, so a read error is a SIGBUS. The handler cannot leave LMDB, which may
// hold its lock: it lays a *lost page* over the unreadable one, and the read goes on. LMDB answers
// MDB_PAGE_NOTFOUND wherever it meets a lost page; as a part of a value it is a wrong checksum.
// A look-up that began before a page was laid may have seen half of each: what it found is sure
// only if changes() is what it was. The same goes for a write transaction as a whole, which must
// not be committed then. Thread: any; watch() and restore() from one at a time.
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

  // Begins with what this thread reads, wherever that is mapped, until watch() or the destructor.
  runtime::Status begin();
  // From here on: the map of `file` at `address`, whatever thread reads there.
  runtime::Status watch(char* address, size_t map_bytes, size_t page_bytes, int file);

  uint64_t changes() const { return changes_.load(std::memory_order_acquire); }
  // Maps the file again where lost pages were laid: it may be readable or written by now.
  void restore();

  // Lays a lost page over the one at `address`. False if that is not in this map.
  // Async-signal-safe.
  bool cover(char* address);

  // What a lost page looks like.
  static std::string image(size_t page_bytes);

 private:
  runtime::Status make_image(size_t page_bytes);
  bool map_file();

  std::atomic<char*> begin_ = nullptr;  // of the map, null: not known yet
  std::atomic<char*> end_ = nullptr;
  size_t page_bytes_ = 0;
  int file_ = -1;
  int image_ = -1;  // a file in memory with one lost page
  std::atomic<uint64_t> changes_ = 0;
  std::atomic<unsigned> covered_ = 0;
};

}  // namespace quorate::storage
