#include "search/vector/record_array.h"

#include <bit>
#include <cstring>
#include <sys/mman.h>
#include <tuple>
#include <utility>

#include "quorate/runtime/assert.h"

namespace quorate::redis::search {

RecordArray::Page RecordArray::allocate(size_t bytes) {
  const bool is_huge = bytes == kPageBytes;
  Page page(static_cast<std::byte*>(std::aligned_alloc(is_huge ? bytes : kCacheLineBytes, bytes)));
  QUORATE_ASSERT(page != nullptr);
  if (is_huge) std::ignore = madvise(page.get(), bytes, MADV_HUGEPAGE);
  std::memset(page.get(), 0, bytes);
  return page;
}

void RecordArray::resize_first_page(size_t bytes) {
  const Page old = std::exchange(pages_[0], allocate(bytes));
  if (old != nullptr) std::memcpy(pages_[0].get(), old.get(), std::min(first_page_bytes_, bytes));
  first_page_bytes_ = bytes;
}

void RecordArray::make(VectorId id) {
  const size_t number = id / per_page_;
  if (pages_.size() <= number) pages_.resize(number + 1);
  if (number == 0) {
    const size_t bytes = std::bit_ceil(std::max(kCacheLineBytes, (id + 1) * record_bytes_));
    if (bytes > first_page_bytes_) resize_first_page(bytes);
  } else if (pages_[number] == nullptr) {
    pages_[number] = allocate(kPageBytes);
    ++later_pages_;
  }
}

// The reserve keeps a size that goes up and down from allocating each time.
void RecordArray::truncate(size_t count) {
  const size_t kept = count + std::min<size_t>(count, per_page_ / 2);
  while (pages_.size() > (kept + per_page_ - 1) / per_page_) free_page();
  const size_t bytes = std::bit_ceil(std::max(kCacheLineBytes, kept * record_bytes_));
  if (bytes < first_page_bytes_) resize_first_page(bytes);
}

bool RecordArray::free_page() {
  if (pages_.empty()) return false;
  if (pages_.size() == 1) {
    first_page_bytes_ = 0;
  } else if (pages_.back() != nullptr) {
    --later_pages_;
  }
  pages_.pop_back();
  return true;
}

}  // namespace quorate::redis::search
