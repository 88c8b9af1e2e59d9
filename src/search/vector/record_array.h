// RecordArray is an array of zeroed records whose size is chosen at run time.
//
// It grows by pages of 2 MiB, so it has no pause, and asks the kernel for huge pages, because a
// graph reads its records in random order. The first page starts small. Thread: a value.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <cstdlib>
#include <memory>
#include <vector>

#include "quorate/runtime/assert.h"
#include "quorate/runtime/prefetch.h"

namespace quorate::redis::search {

// The number of a document within an index. The numbers of removed documents are used again.
using DocumentId = uint32_t;
// The number of a vector within its field. These numbers have no gaps.
using VectorId = uint32_t;

inline constexpr size_t kCacheLineBytes = 64;

class RecordArray {
 public:
  // REQUIRES: `record_bytes` is at most half a page, and a multiple of the alignment that the
  // records need.
  explicit RecordArray(size_t record_bytes)
      : record_bytes_(record_bytes),
        per_page_(static_cast<uint32_t>(kPageBytes / record_bytes)),
        reciprocal_(UINT64_MAX / per_page_ + 1) {
    QUORATE_ASSERT(record_bytes <= kPageBytes / 2);
  }

  size_t record_bytes() const { return record_bytes_; }
  // Allocates the record unless it exists. That may move the records of the first page.
  void make(VectorId id);
  // Frees most of the memory beyond the first `count` records. That may move them too.
  void truncate(size_t count);
  size_t memory_bytes() const { return first_page_bytes_ + later_pages_ * kPageBytes; }
  // Frees the last page. Returns false if there is none.
  bool free_page();

  // REQUIRES, of both: make(id) was called.
  std::byte* operator[](VectorId id) const {
    // This equals id / per_page_ and is faster (Lemire, Kaser and Kurz 2019).
    const auto page = static_cast<size_t>(__uint128_t{reciprocal_} * id >> 64);
    return pages_[page].get() + (id - page * per_page_) * record_bytes_;
  }
  void prefetch(VectorId id) const {
    constexpr size_t kLinesMax = 8;  // The processor prefetches the rest.
    const size_t lines = (record_bytes_ + kCacheLineBytes - 1) / kCacheLineBytes;
    runtime::prefetch_lines((*this)[id], static_cast<int>(std::min(lines, kLinesMax)));
  }

 private:
  static constexpr size_t kPageBytes = size_t{2} << 20;
  struct FreePage {
    void operator()(std::byte* page) const { std::free(page); }
  };
  using Page = std::unique_ptr<std::byte, FreePage>;

  static Page allocate(size_t bytes);
  void resize_first_page(size_t bytes);

  const size_t record_bytes_;
  const uint32_t per_page_;
  const uint64_t reciprocal_;  // 2^64 / per_page_, rounded up
  std::vector<Page> pages_;
  size_t first_page_bytes_ = 0, later_pages_ = 0;
};

}  // namespace quorate::redis::search
