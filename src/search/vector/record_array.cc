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

void RecordArray::make(DocumentId id) {
  const size_t number = id / per_page_;
  if (pages_.size() <= number) pages_.resize(number + 1);
  if (number != 0) {
    if (pages_[number] == nullptr) pages_[number] = allocate(kPageBytes);
    return;
  }
  const size_t bytes = std::bit_ceil(std::max(kCacheLineBytes, (id + 1) * record_bytes_));
  if (bytes <= first_page_bytes_) return;
  const Page old = std::exchange(pages_[0], allocate(bytes));
  if (old != nullptr) std::memcpy(pages_[0].get(), old.get(), first_page_bytes_);
  first_page_bytes_ = bytes;
}

bool RecordArray::free_page() {
  if (pages_.empty()) return false;
  pages_.pop_back();
  return true;
}

}  // namespace quorate::redis::search
