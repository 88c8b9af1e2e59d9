// CountMinRef is the typed reference through which commands read and change a count-min sketch
// (Cormode and Muthukrishnan 2005), with the hash and the layout of RedisBloom.
//
//   name                            payload
//   (the root)                      width u32, depth u32
//   'c'                             varint: CountMinImage::cell_bytes, unless that is 4
//   'w' root's payload, array u64   varint: the sum of the increments in this array
//   'p' array u64, number u32       a piece of the array's counters (sparse_bytes.h)
//
// Each node that has made increments as a leader has its own array, and a counter is the sum over
// all arrays. So concurrent increments add up. Thread: the shard's.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "types/sparse_bytes.h"

namespace quorate::redis {

// A whole sketch.
struct CountMinImage {
  uint64_t width = 0, depth = 0;
  uint64_t total = 0;
  std::vector<uint32_t> counters = {};  // row by row; those that are missing at the end are 0
  // The CELL_SIZE of a sketch from Redis 8.12. It only matters to RDB values.
  uint64_t cell_bytes = sizeof(uint32_t);

  bool has_valid_size() const {
    return width != 0 && depth != 0 && width <= kSketchBytesMax / sizeof(uint32_t) / depth &&
           depth <= kDepthMax;
  }
  std::string_view bytes() const {
    return {reinterpret_cast<const char*>(counters.data()), counters.size() * sizeof(uint32_t)};
  }

  static constexpr uint64_t kDepthMax = 4096;
};

class CountMinRef {
 public:
  static constexpr storage::ElementType kType = storage::ElementType::count_min;

  // REQUIRES: the key does not exist, or is a sketch.
  CountMinRef(coordinator::KeySpace& space, const coordinator::KeyRef& key);
  CountMinRef(const CountMinRef&) = delete;
  CountMinRef& operator=(const CountMinRef&) = delete;

  bool exists() const { return width_ != 0; }
  uint64_t width() const { return width_; }
  uint64_t depth() const { return depth_; }
  uint64_t total() const;
  uint64_t cell_bytes();
  CountMinImage image();
  // Creates the sketch or replaces its counters. REQUIRES: image.has_valid_size().
  void assign(const CountMinImage& image);

  // Counters saturate at UINT32_MAX. REQUIRES, of both: the sketch exists.
  uint32_t estimate(std::string_view item);
  // The increment is stored by the next flush().
  void add(std::string_view item, uint64_t amount);
  void flush();

 private:
  struct Array {
    SparseBytes counters;
    uint64_t total = 0;
    bool has_changed = false;
  };

  std::string dimensions() const;
  Array& array_named(const std::string& id);
  Array& array_of(uint64_t writer);
  size_t offset_of(std::string_view item, uint32_t row) const;

  CompositeRef parts_;
  uint32_t width_ = 0, depth_ = 0;
  std::map<std::string, Array> arrays_;
};

}  // namespace quorate::redis
