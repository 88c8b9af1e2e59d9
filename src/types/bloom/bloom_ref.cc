#include "types/bloom/bloom_ref.h"

#include <algorithm>
#include <bit>
#include <utility>

#include "quorate/protocol/resp/byte_order.h"

namespace quorate::redis {
namespace {

constexpr size_t kLayerRankBytes = 3, kLayerIdBytes = 7;

}  // namespace

BloomRef::BloomRef(coordinator::KeySpace& space, const coordinator::KeyRef& key)
    : parts_(space, key, kType) {
  std::string scratch;
  const auto root = parts_.part({}, scratch);
  if (!root) return;
  object::ByteReader settings(*root);
  shape_ = {settings.varint(), settings.varint()};
  parts_.visit_prefixed("l", [this](std::string_view name, std::string_view payload) {
    object::ByteReader in(payload);
    if (name.size() == kLayerIdBytes) {
      const BloomLayer layer = BloomLayer::decode(in);
      if (in.ok()) open_layer(layer, std::string(name));
    } else if (exists() && name.starts_with(layers_.back().id)) {
      shape_.layers.back().items += in.varint();
    }
  });
}

void BloomRef::open_layer(const BloomLayer& layer, const std::string& id) {
  shape_.layers.push_back(layer);
  layers_.push_back({id, SparseBytes(parts_, 'p' + id)});
}

void BloomRef::append_layer(const BloomLayer& layer) {
  const std::string encoded = layer.encode();
  const uint64_t after_last =
      exists() ? big_endian(layers_.back().id.substr(0, kLayerRankBytes)) + 1 : 0;
  std::string id;
  append_big_endian(
      id, std::max(after_last, static_cast<uint64_t>(std::bit_width(layer.capacity)) << 16),
      kLayerRankBytes);
  append_big_endian(id, object::key_hash(encoded, 0), kLayerIdBytes - kLayerRankBytes);
  parts_.put('l' + id, encoded);
  open_layer(layer, id);
}

void BloomRef::create(const BloomShape& shape) {
  std::string settings;
  object::ByteWriter(settings).varint(shape.options);
  object::ByteWriter(settings).varint(shape.expansion);
  parts_.reset(settings);
  shape_ = {shape.options, shape.expansion};
  for (const BloomLayer& layer : shape.layers) append_layer(layer);
}

bool BloomRef::contains(const BloomHash& hash) {
  for (size_t i = layers_.size(); i-- > 0;) {
    const BloomLayer& layer = shape_.layers[i];
    bool has_all = true;
    for (uint64_t number = 0; has_all && number < layer.hashes; ++number) {
      const uint64_t bit = hash.bit(layer, number);
      has_all = (layers_[i].bits.read(bit / 8).front() >> bit % 8 & 1) != 0;
    }
    if (has_all) return true;
  }
  return false;
}

BloomRef::Added BloomRef::add(std::string_view item, size_t bytes_max) {
  const BloomHash hash(shape_, item);
  if (contains(hash)) return Added::was_present;
  if (const BloomLayer last = shape_.layers.back(); last.items >= last.capacity) {
    if (!shape_.scales() || shape_.expansion == 0) return Added::filter_is_full;
    const auto next = BloomLayer::sized_for(last.capacity * shape_.expansion, last.error_rate / 2);
    if (!next.is_valid() || shape_.bytes() + next.bytes() > bytes_max)
      return Added::filter_is_too_large;
    append_layer(next);
  }
  set_bits(hash);
  ++shape_.layers.back().items;
  ++layers_.back().added;
  return Added::yes;
}

void BloomRef::set_bits(const BloomHash& hash) {
  const BloomLayer& layer = shape_.layers.back();
  SparseBytes& bits = layers_.back().bits;
  for (uint64_t number = 0; number < layer.hashes; ++number) {
    const uint64_t bit = hash.bit(layer, number);
    const auto mask = static_cast<char>(1 << bit % 8);
    if ((bits.read(bit / 8).front() & mask) == 0) *bits.change(bit / 8) |= mask;
  }
}

void BloomRef::flush() {
  for (Layer& layer : layers_) {
    if (layer.added == 0) continue;
    layer.bits.flush();
    std::string name = 'l' + layer.id, scratch, total;
    append_sortable(name, counting_writer(parts_.space()));
    const uint64_t before = object::ByteReader(parts_.part(name, scratch).value_or("")).varint();
    object::ByteWriter(total).varint(before + std::exchange(layer.added, 0));
    parts_.put(name, total);
  }
}

}  // namespace quorate::redis
