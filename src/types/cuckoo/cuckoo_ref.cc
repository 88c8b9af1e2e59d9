#include "types/cuckoo/cuckoo_ref.h"

#include <algorithm>
#include <boost/unordered/unordered_flat_map.hpp>
#include <string>
#include <string_view>
#include <utility>

namespace quorate::redis {

CuckooRef::CuckooRef(coordinator::KeySpace& space, const coordinator::KeyRef& key)
    : parts_(space, key, kType), slots_(parts_, "p") {
  std::string scratch;
  const auto root = parts_.part({}, scratch);
  if (!root) return;
  stored_shape_ = CuckooShape::from_header(*root);
  if (const auto now = parts_.part("n", scratch)) stored_shape_ = CuckooShape::from_header(*now);
  if (stored_shape_) create(*stored_shape_);
}

void CuckooRef::create(const CuckooShape& shape) {
  shape_ = shape;
  layers_ = {{0, shape.buckets}};
  while (layers_.size() < shape.layers) append_layer();
}

void CuckooRef::append_layer() {
  layers_.push_back({end_of(layers_.back()), layers_.back().buckets * shape_.expansion});
}

size_t CuckooRef::layer_end(size_t offset) const {
  const auto layer =
      std::ranges::upper_bound(layers_, offset, {}, [this](const Layer& of) { return end_of(of); });
  return layer == layers_.end() ? 0 : end_of(*layer);
}

std::optional<size_t> CuckooRef::find_between(size_t from, size_t until, char byte) {
  while (from < until) {
    ++probes_;
    const std::string_view slots = slots_.read(from).substr(0, until - from);
    if (const size_t at = slots.find(byte); at != std::string_view::npos) return from + at;
    from += slots.size();
  }
  return std::nullopt;
}

std::optional<size_t> CuckooRef::find_in(const Layer& layer, const CuckooHash& hash, char byte) {
  for (const size_t bucket : {offset_of(layer, hash), offset_of(layer, hash.alternate())}) {
    if (const auto slot = find_between(bucket, bucket + shape_.bucket_size, byte)) return slot;
  }
  return std::nullopt;
}

std::optional<size_t> CuckooRef::find_newest(const CuckooHash& hash, char byte) {
  for (size_t layer = layers_.size(); layer-- > 0;) {
    if (const auto slot = find_in(layers_[layer], hash, byte)) return slot;
  }
  return std::nullopt;
}

uint64_t CuckooRef::count(const CuckooHash& hash) {
  uint64_t found = 0;
  for (const Layer& layer : layers_) {
    for (size_t from : {offset_of(layer, hash), offset_of(layer, hash.alternate())}) {
      const size_t until = from + shape_.bucket_size;
      while (const auto slot = find_between(from, until, hash.fingerprint)) {
        ++found;
        from = *slot + 1;
      }
    }
  }
  return found;
}

CuckooRef::Added CuckooRef::add(const CuckooHash& hash) {
  if (const auto slot = find_newest(hash, 0)) {
    *slots_.change(*slot) = hash.fingerprint;
  } else if (!add_by_eviction(hash)) {
    if (shape_.expansion == 0) return Added::filter_is_full;
    CuckooShape grown = shape_;
    ++grown.layers;
    if (!grown.is_valid()) return Added::filter_is_too_large;
    shape_ = grown;
    append_layer();
    *slots_.change(first_slot(hash)) = hash.fingerprint;
  }
  ++shape_.items;
  return Added::yes;
}

// The moves are kept aside until they reach a free slot, so that a failure changes no piece.
bool CuckooRef::add_by_eviction(CuckooHash hash) {
  constexpr size_t kProbesPerEviction = 2;  // They read the victim and record its move.
  boost::unordered_flat_map<size_t, char> moved;
  for (size_t step = 0; step < shape_.iterations; ++step) {
    probes_ += kProbesPerEviction;
    const size_t victim = first_slot(hash) + step % shape_.bucket_size;
    std::swap(hash.fingerprint, moved.try_emplace(victim, slots_.read(victim)[0]).first->second);
    hash = hash.alternate();
    const size_t bucket = first_slot(hash);
    if (const auto slot = find_between(bucket, bucket + shape_.bucket_size, 0)) {
      moved[*slot] = hash.fingerprint;
      for (const auto& [offset, fingerprint] : moved) *slots_.change(offset) = fingerprint;
      return true;
    }
  }
  return false;
}

bool CuckooRef::remove(const CuckooHash& hash) {
  const auto slot = find_newest(hash, hash.fingerprint);
  if (!slot) return false;
  *slots_.change(*slot) = 0;
  // CF.LOADCHUNK and concurrent writes can leave more fingerprints than counted items.
  if (shape_.items != 0) --shape_.items;
  ++shape_.deletions;
  if (shape_.needs_compaction()) compact(Compact::last_layers);
  return true;
}

void CuckooRef::compact(Compact extent) {
  constexpr size_t kCompactionProbesMax = 1'000'000;
  const size_t probes_max = probes_ + kCompactionProbesMax;
  for (size_t layer = layers_.size() - 1; layer > 0; --layer) {
    const bool is_empty = vacate_layer(layer, probes_max);
    if (is_empty && layer == layers_.size() - 1) layers_.pop_back();
    if (!is_empty && extent == Compact::last_layers) break;
  }
  shape_.layers = layers_.size();
  shape_.deletions = 0;
}

// Returns whether the layer has become empty.
bool CuckooRef::vacate_layer(size_t layer, size_t probes_max) {
  constexpr size_t kProbesPerMove = 16;  // A move can cause two pieces to be written.
  bool is_empty = true;
  const size_t end = end_of(layers_[layer]);
  for (size_t offset = layers_[layer].offset; offset < end;) {
    if (++probes_ > probes_max) return false;
    const std::string_view slots = slots_.read(offset).substr(0, end - offset);
    const size_t free_slots = std::min(slots.find_first_not_of('\0'), slots.size());
    offset += free_slots;
    if (free_slots == slots.size()) continue;
    if (move_to_older_layer(layer, offset, slots[free_slots])) {
      probes_ += kProbesPerMove;
    } else {
      is_empty = false;
    }
    ++offset;
  }
  return is_empty;
}

// A bucket's number determines those in smaller layers, because all sizes are powers of two.
bool CuckooRef::move_to_older_layer(size_t layer, size_t offset, char fingerprint) {
  const CuckooHash hash{fingerprint, (offset - layers_[layer].offset) / shape_.bucket_size};
  for (size_t older = 0; older < layer; ++older) {
    if (const auto slot = find_in(layers_[older], hash, 0)) {
      *slots_.change(*slot) = fingerprint;
      *slots_.change(offset) = 0;
      return true;
    }
  }
  return false;
}

void CuckooRef::flush() {
  if (!stored_shape_) parts_.reset(shape_.header());
  const CuckooShape before = std::exchange(stored_shape_, shape_).value_or(shape_);
  if (before == shape_) {
    slots_.flush();
    return;
  }
  parts_.update_together([this] {
    parts_.update("n", [this](std::string_view /*before*/) { return shape_.header(); });
    slots_.flush();
  });
  if (shape_.layers < before.layers) {
    std::string first_unused = slots_.prefix();
    append_sortable(first_unused,
                    static_cast<uint32_t>((shape_.bytes() - 1) / SparseBytes::kPieceBytes + 1));
    if (parts_.first_in(first_unused, "q")) parts_.remove_range(first_unused, "q");
  }
}

}  // namespace quorate::redis
