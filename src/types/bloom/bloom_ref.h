// BloomRef is the typed reference through which commands read and change a Bloom filter.
//
//   name                     payload
//   (the root)               options varint, expansion varint
//   'l' layer                BloomLayer::encode(), with the items that it was loaded with
//   'l' layer writer u64     varint: the items that this node has added to the layer
//   'p' layer number u32     a piece of the layer's bits (sparse_bytes.h)
//
//   layer = bit width of its capacity u8, number u16, hash of its parameters u32
//
// Concurrent versions of a piece are read as their OR. Nodes that concurrently create a layer with
// the same parameters share it, and otherwise the filter has both. So a merge loses no item, and
// new ones go to the larger layer. Thread: the shard's.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "types/bloom/bloom_shape.h"
#include "types/sparse_bytes.h"

namespace quorate::redis {

class BloomRef {
 public:
  static constexpr storage::ElementType kType = storage::ElementType::bloom;

  // REQUIRES: the key does not exist, or is a filter.
  BloomRef(coordinator::KeySpace& space, const coordinator::KeyRef& key);
  BloomRef(const BloomRef&) = delete;
  BloomRef& operator=(const BloomRef&) = delete;

  bool exists() const { return !layers_.empty(); }
  const BloomShape& shape() const { return shape_; }
  // REQUIRES: the filter does not exist, and the shape is valid.
  void create(const BloomShape& shape);

  bool contains(std::string_view item) { return contains(BloomHash(shape_, item), layers_.size()); }
  enum class Added : uint8_t { yes, was_present, filter_is_full, filter_is_too_large };
  // Returns the result of each item, up to the first that does not fit. REQUIRES: the filter
  // exists.
  std::vector<Added> add(std::span<const std::string_view> items, size_t bytes_max);
  // Sets the bits in the buffer of the last layer, without counting an item.
  void set_bits(const BloomHash& hash);

  SparseBytes& bits_of(size_t layer) { return layers_[layer].bits; }

 private:
  struct Layer {
    std::string id;
    SparseBytes bits;
  };

  // Whether one of the first `layers` has the item.
  bool contains(const BloomHash& hash, size_t layers);
  Added grow(size_t bytes_max);
  void add_to_last_layer(std::span<const std::string_view> items, std::vector<Added>& results);
  void set_probed_bits(std::span<const uint64_t> probes, std::span<Added> results);
  void count_items(uint64_t added);
  void append_layer(const BloomLayer& layer);
  void open_layer(const BloomLayer& layer, const std::string& id);

  CompositeRef parts_;
  BloomShape shape_;
  std::vector<Layer> layers_;  // in the order of shape_.layers
};

}  // namespace quorate::redis
