// LossyMap remembers a few bits about keys that are not in memory.
//
// It is a direct-mapped table. A cell has the value and as many bits of the key's hash as fit. A
// key displaces the previous one of its cell, and may rarely be mistaken for another. Thread: the
// shard's.
#pragma once

#include <algorithm>
#include <bit>
#include <cstddef>
#include <cstdint>
#include <cstdlib>
#include <limits>
#include <memory>
#include <optional>

namespace quorate::storage {

template <class Cell, unsigned ValueBits>
class LossyMap {
 public:
  // Gives the map between half as many and twice as many cells. A change forgets all keys.
  void resize(size_t cells) {
    if (cells < 2 * size_ && size_ <= 2 * cells) return;
    size_ = std::bit_floor(cells);
    // The pages of a large calloc() are not touched, so even a huge map does not stall the shard.
    cells_.reset(size_ == 0 ? nullptr : static_cast<Cell*>(std::calloc(size_, sizeof(Cell))));
    if (cells_ == nullptr) size_ = 0;
  }
  bool empty() const { return size_ == 0; }
  size_t memory_bytes() const { return size_ * sizeof(Cell); }

  void put(uint64_t hash, uint32_t value) {
    if (!empty()) cell(hash) = static_cast<Cell>(tag_of(hash) << ValueBits | value);
  }
  std::optional<uint32_t> find(uint64_t hash) const {
    if (empty() || uint32_t{cell(hash)} >> ValueBits != tag_of(hash)) return std::nullopt;
    return cell(hash) & ((1u << ValueBits) - 1);
  }
  std::optional<uint32_t> take(uint64_t hash) {
    const std::optional<uint32_t> value = find(hash);
    if (value) cell(hash) = 0;
    return value;
  }

 private:
  struct Free {
    void operator()(Cell* cells) const { std::free(cells); }
  };

  // The tag is never 0, which marks an empty cell.
  static uint32_t tag_of(uint64_t hash) {
    constexpr unsigned kTagBits = std::numeric_limits<Cell>::digits - ValueBits;
    return std::max<uint32_t>(static_cast<uint32_t>(hash >> (64 - kTagBits)), 1);
  }
  Cell& cell(uint64_t hash) const { return cells_.get()[hash & (size_ - 1)]; }

  std::unique_ptr<Cell, Free> cells_;
  size_t size_ = 0;
};

}  // namespace quorate::storage
