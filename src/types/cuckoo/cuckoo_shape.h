// CuckooShape describes a cuckoo filter (Fan et al. 2014) without its slots.
//
// The filter is a list of layers, each of which has `expansion` times the buckets of the one
// before. A bucket has `bucket_size` slots of one byte, which is a fingerprint or 0. Sizes, hashes
// and encodings are those of RedisBloom, so that filters can move between the two. Thread: values.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "quorate/rdb/rdb_value.h"

namespace quorate::redis {

struct CuckooShape {
  static constexpr uint64_t kBucketSizeMax = 255, kIterationsMax = 65'535, kExpansionMax = 32'768;
  static constexpr uint64_t kCapacityMax = uint64_t{1} << 30, kLayersMax = 4096;
  // A command that finds this many layers adds no item. One command may grow a filter beyond that.
  static constexpr uint64_t kRefusingLayers = 32;

  uint64_t items = 0;
  uint64_t buckets = 1;    // the number of buckets in the first layer
  uint64_t deletions = 0;  // since the last compaction
  uint64_t layers = 1;
  uint64_t bucket_size = 1;
  uint64_t iterations = 1;  // the fingerprints that an insertion may move
  uint64_t expansion = 0;   // 0 if the filter does not grow

  bool operator==(const CuckooShape&) const = default;
  bool is_valid() const;
  // The slots of all layers. REQUIRES: is_valid().
  size_t bytes() const;
  bool needs_compaction() const { return layers > 1 && 10 * deletions > items; }

  // The first chunk of CF.SCANDUMP.
  std::string header() const;
  static std::optional<CuckooShape> from_header(std::string_view bytes);
};

// A whole filter, as an RDB value has it.
struct CuckooImage {
  CuckooShape shape;
  std::string slots;  // the slots of all layers, one layer after the other

  ModuleValue encode() const;
  static std::optional<CuckooImage> decode(const ModuleValue& value);
};

// A fingerprint, and a number whose remainder is one of its two buckets in each layer.
struct CuckooHash {
  char fingerprint = 0;
  uint64_t bucket = 0;

  static CuckooHash of(std::string_view item);
  // The same fingerprint in its other bucket.
  CuckooHash alternate() const {
    constexpr uint64_t kFactor = 0x5bd1e995;
    return {fingerprint, bucket ^ static_cast<uint8_t>(fingerprint) * kFactor};
  }
};

}  // namespace quorate::redis
