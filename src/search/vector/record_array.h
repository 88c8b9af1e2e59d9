// RecordArray is an array of zeroed records whose size is chosen at run time. It allocates pages on
// demand, so it never moves a record and has no pause when it grows. Thread: a value.
#pragma once

#include <algorithm>
#include <array>
#include <bit>
#include <cstddef>
#include <cstdint>
#include <utility>
#include <vector>

namespace quorate::redis::search {

// The number of a document within an index. The numbers of removed documents are used again.
using DocumentId = uint32_t;

inline constexpr size_t kCacheLineBytes = 64;

class RecordArray {
 public:
  // REQUIRES: `record_bytes` is a multiple of the alignment that the records need.
  explicit RecordArray(size_t record_bytes)
      : record_bytes_(record_bytes),
        page_bits_(static_cast<unsigned>(std::bit_width(kPageBytes / record_bytes))) {}

  size_t record_bytes() const { return record_bytes_; }
  // Allocates the record unless it exists.
  void make(DocumentId id) {
    pages_.resize(std::max<size_t>(pages_.size(), (id >> page_bits_) + 1));
    pages_[id >> page_bits_].resize((record_bytes_ << page_bits_) / kCacheLineBytes + 1);
  }
  // REQUIRES, of these: make(id) was called.
  const std::byte* operator[](DocumentId id) const {
    return reinterpret_cast<const std::byte*>(pages_[id >> page_bits_].data()) +
           (id & ((1U << page_bits_) - 1)) * record_bytes_;
  }
  std::byte* operator[](DocumentId id) { return const_cast<std::byte*>(std::as_const(*this)[id]); }
  void prefetch(DocumentId id) const {
    constexpr size_t kBytesMax = 8 * kCacheLineBytes;  // The processor prefetches the rest.
    const std::byte* const record = (*this)[id];
    for (size_t at = 0; at < std::min(record_bytes_, kBytesMax); at += kCacheLineBytes) {
      __builtin_prefetch(record + at);
    }
  }
  // Frees the last page. Returns false if there is none.
  bool free_page() {
    if (pages_.empty()) return false;
    pages_.pop_back();
    return true;
  }

 private:
  static constexpr size_t kPageBytes = 64 << 10;
  struct alignas(kCacheLineBytes) CacheLine {
    std::array<std::byte, kCacheLineBytes> bytes;
  };

  const size_t record_bytes_;
  const unsigned page_bits_;
  std::vector<std::vector<CacheLine>> pages_;
};

}  // namespace quorate::redis::search
