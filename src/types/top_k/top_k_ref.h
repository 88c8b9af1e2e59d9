// TopKRef is the typed reference through which commands read and change a top-k sketch. It is a
// HeavyKeeper (Gong et al. 2018) with the hashes and the layout of RedisBloom.
//
//   name                            payload
//   (the root)                      k u64, width u64, depth u64, decay as a double
//   'i' item                        an entry of the list (top_list.h)
//   'p' array u64, number u32       a piece of the array's cells (sparse_bytes.h)
//   'w' root's payload, array u64   one byte, which says that the array exists
//
// Each node that has made increments as a leader has its own array, and an item's count is the sum
// of its counts in all arrays. So concurrent increments add up. Thread: the shard's.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/runtime/random.h"

#include "types/sparse_bytes.h"
#include "types/top_k/top_list.h"

namespace quorate::redis {

struct TopCell {
  uint32_t fingerprint = 0, count = 0;
};

struct TopKShape {
  static constexpr uint64_t kItemsMax = 65'000, kDepthMax = 4096;

  uint64_t k = 1, width = 8, depth = 7;
  double decay = 0.9;

  bool is_valid() const {
    return k != 0 && k <= kItemsMax && depth != 0 && depth <= kDepthMax && width != 0 &&
           width <= kSketchBytesMax / sizeof(TopCell) / depth && decay > 0 && decay <= 1;
  }
  size_t bytes() const { return width * depth * sizeof(TopCell); }
};

// A whole sketch. Its cells and its list may be empty if it has counted nothing.
struct TopKImage {
  TopKShape shape = {};
  std::string cells = {};           // row by row
  std::vector<TopEntry> list = {};  // in the order of the heap
};

class TopKRef {
 public:
  static constexpr storage::ElementType kType = storage::ElementType::top_k;

  // REQUIRES: the key does not exist, or is a sketch.
  TopKRef(coordinator::KeySpace& space, const coordinator::KeyRef& key);
  TopKRef(const TopKRef&) = delete;
  TopKRef& operator=(const TopKRef&) = delete;

  bool exists() const { return !root_.empty(); }
  const TopKShape& shape() const { return shape_; }
  // REQUIRES: the sketch does not exist, and the shape is valid.
  void create(const TopKImage& image);

  // ---- REQUIRES: the sketch exists

  size_t arrays() const { return arrays_.size(); }
  TopKImage image();
  TopList& list();
  // Counts saturate at UINT32_MAX.
  uint32_t estimate(std::string_view item);
  // Returns the item that has left the list. The change is stored by the next flush().
  std::optional<std::string> add(std::string_view item, uint32_t amount, runtime::Random& random);
  void flush();

 private:
  SparseBytes& array_of(uint64_t writer);
  size_t offset_of(std::string_view item, uint32_t row) const;

  CompositeRef parts_;
  std::string root_;
  TopKShape shape_;
  std::map<std::string, SparseBytes> arrays_;
  SparseBytes* own_array_ = nullptr;  // set by the first add()
  std::optional<TopList> list_;
};

}  // namespace quorate::redis
