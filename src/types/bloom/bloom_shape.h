// BloomShape describes a scalable Bloom filter (Almeida et al. 2007) without its bits.
//
// The filter is a list of layers. Items go into the last one, and when that is full, a layer with
// more capacity and half the error rate follows. Sizes, hashes and encodings are those of
// RedisBloom, so that filters can move between the two. Thread: values.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/object/codec.h"
#include "quorate/rdb/rdb_value.h"

namespace quorate::redis {

struct BloomLayer {
  uint64_t capacity = 0, items = 0;
  double error_rate = 0, bits_per_item = 0;
  uint64_t hashes = 0, bits = 0;
  uint64_t log2_bits = 0;  // 0 unless an early RedisBloom has rounded the size to a power of two

  // A layer that would be too large is not valid.
  static BloomLayer sized_for(uint64_t capacity, double error_rate);
  bool is_valid() const;
  size_t bytes() const { return (bits + 63) / 64 * 8; }

  // The encoding is that of the layer in BloomShape::header().
  std::string encode() const;
  static BloomLayer decode(object::ByteReader& in);
};

struct BloomShape {
  static constexpr uint64_t kExactSize = 1, kWideHash = 4, kNonScaling = 8;
  static constexpr uint64_t kExpansionMax = 32'768;

  uint64_t options = kExactSize | kWideHash;
  uint64_t expansion = 2;
  std::vector<BloomLayer> layers = {};

  bool scales() const { return (options & kNonScaling) == 0; }
  uint64_t sum_of(uint64_t BloomLayer::* field) const;
  size_t bytes() const;
  bool is_valid() const;
  // About how many bits an item takes to test or add while the filter gets that many more.
  size_t probes_per_item(size_t added) const;

  // The first chunk of BF.SCANDUMP.
  std::string header() const;
  static std::optional<BloomShape> from_header(std::string_view bytes);
};

// A whole filter, as an RDB value has it.
struct BloomImage {
  BloomShape shape;
  std::string bits;  // of all layers, one after the other

  ModuleValue encode() const;
  static std::optional<BloomImage> decode(const ModuleValue& value);
};

// The positions of an item's bits, by double hashing.
class BloomHash {
 public:
  BloomHash(const BloomShape& shape, std::string_view item);

  uint64_t bit(const BloomLayer& layer, uint64_t number) const {
    return (first_ + number * step_) %
           (layer.log2_bits != 0 ? uint64_t{1} << layer.log2_bits : layer.bits);
  }

 private:
  uint64_t first_ = 0, step_ = 0;
};

}  // namespace quorate::redis
