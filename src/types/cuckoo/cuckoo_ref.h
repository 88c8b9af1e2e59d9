// CuckooRef is the typed reference through which commands read and change a cuckoo filter.
//
//   name             payload
//   (the root)       CuckooShape::header() as it was when the filter was created
//   'n'              the current header, if it has changed
//   'p' number u32   a piece of the slots of all layers (sparse_bytes.h)
//
// All changes are buffered until flush(), so a command can give up without a trace. Fingerprints
// move between pieces, so concurrent writes cannot be merged: the newer version of each piece wins.
// Thread: the shard's.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <vector>

#include "types/cuckoo/cuckoo_shape.h"
#include "types/sparse_bytes.h"

namespace quorate::redis {

class CuckooRef {
 public:
  static constexpr storage::ElementType kType = storage::ElementType::cuckoo;

  // REQUIRES: the key does not exist, or is a filter.
  CuckooRef(coordinator::KeySpace& space, const coordinator::KeyRef& key);
  CuckooRef(const CuckooRef&) = delete;
  CuckooRef& operator=(const CuckooRef&) = delete;

  bool exists() const { return !layers_.empty(); }
  const CuckooShape& shape() const { return shape_; }
  // REQUIRES: the filter does not exist, and the shape is valid.
  void create(const CuckooShape& shape);

  bool contains(const CuckooHash& hash) { return find_newest(hash, hash.fingerprint).has_value(); }
  uint64_t count(const CuckooHash& hash);
  // How many buckets, or pieces of them, have been searched.
  size_t probes() const { return probes_; }

  // ---- REQUIRES: the filter exists

  enum class Added : uint8_t { yes, was_present, filter_is_full, filter_is_too_large };
  Added add(const CuckooHash& hash);
  // Returns whether the fingerprint was found.
  bool remove(const CuckooHash& hash);
  // Moves fingerprints into older layers for a bounded time, and drops the last layers if they
  // become empty.
  enum class Compact : uint8_t { last_layers, all_layers };
  void compact(Compact extent);
  void flush();

  SparseBytes& slots() { return slots_; }
  // The offset of the slot that add() tries first.
  size_t first_slot(const CuckooHash& hash) const { return offset_of(layers_.back(), hash); }
  // The offset at which the layer of a slot ends, or 0 if the filter has no such slot.
  size_t layer_end(size_t offset) const;

 private:
  struct Layer {
    size_t offset = 0, buckets = 0;
  };

  void append_layer();
  size_t end_of(const Layer& layer) const {
    return layer.offset + layer.buckets * shape_.bucket_size;
  }
  size_t offset_of(const Layer& layer, const CuckooHash& hash) const {
    return layer.offset + (hash.bucket & (layer.buckets - 1)) * shape_.bucket_size;
  }
  // These return the offset of the first slot that has the byte.
  std::optional<size_t> find_between(size_t from, size_t until, char byte);
  std::optional<size_t> find_in(const Layer& layer, const CuckooHash& hash, char byte);
  std::optional<size_t> find_newest(const CuckooHash& hash, char byte);
  bool add_by_eviction(CuckooHash hash);
  bool move_to_older_layer(size_t layer, size_t offset, char fingerprint);
  bool vacate_layer(size_t layer, size_t probes_max);

  CompositeRef parts_;
  SparseBytes slots_;
  CuckooShape shape_;
  std::optional<CuckooShape> stored_shape_;
  std::vector<Layer> layers_;
  size_t probes_ = 0;
};

}  // namespace quorate::redis
