#include "types/bloom/bloom_shape.h"

#include <algorithm>
#include <bit>
#include <cmath>

#include "quorate/object/murmur.h"
#include "quorate/rdb/rdb_module.h"

#include "types/sparse_bytes.h"

namespace quorate::redis {
namespace {

// RedisBloom rounds these, and the sizes depend on that.
constexpr double kLn2 = 0.693147180559945, kLn2Squared = 0.480453013918201;
// The smallest error rate that a double can hold needs fewer hashes, and allows fewer layers.
constexpr uint64_t kBloomHashesMax = 1100, kBloomLayersMax = 1100;
constexpr uint64_t kBloomBitsMax = 8 * kSketchBytesMax, kBloomItemsMax = uint64_t{1} << 48;
constexpr unsigned kBloomFormatVersion = 4;

}  // namespace

BloomLayer BloomLayer::sized_for(uint64_t capacity, double error_rate) {
  BloomLayer layer{.capacity = capacity,
                   .error_rate = error_rate,
                   .bits_per_item = -std::log(error_rate) / kLn2Squared};
  const double bits = static_cast<double>(capacity) * layer.bits_per_item;
  if (bits > kBloomBitsMax) return layer;
  layer.bits = std::max<uint64_t>(static_cast<uint64_t>(bits), 1);
  layer.bits = 8 * layer.bytes();
  layer.hashes = static_cast<uint64_t>(std::ceil(kLn2 * layer.bits_per_item));
  return layer;
}

bool BloomLayer::is_valid() const {
  return capacity != 0 && std::max(capacity, items) <= kBloomItemsMax && error_rate > 0 &&
         error_rate < 1 && hashes != 0 && hashes <= kBloomHashesMax && bits <= kBloomBitsMax &&
         log2_bits < 64 && bits >> log2_bits != 0;
}

std::string BloomLayer::encode() const {
  std::string encoded;
  for (const uint64_t field : {bytes(), bits, items, std::bit_cast<uint64_t>(error_rate),
                               std::bit_cast<uint64_t>(bits_per_item)}) {
    append_little_endian(encoded, field, 8);
  }
  append_little_endian(encoded, hashes, 4);
  append_little_endian(encoded, capacity, 8);
  append_little_endian(encoded, log2_bits, 1);
  return encoded;
}

BloomLayer BloomLayer::decode(object::ByteReader& in) {
  BloomLayer layer;
  const uint64_t bytes = in.fixed64();
  layer.bits = in.fixed64();
  layer.items = in.fixed64();
  layer.error_rate = std::bit_cast<double>(in.fixed64());
  layer.bits_per_item = std::bit_cast<double>(in.fixed64());
  layer.hashes = little_endian(in.raw(4));
  layer.capacity = in.fixed64();
  layer.log2_bits = in.byte();
  if (bytes != layer.bytes() || !layer.is_valid()) in.reject();
  return layer;
}

uint64_t BloomShape::sum_of(uint64_t BloomLayer::* field) const {
  uint64_t sum = 0;
  for (const BloomLayer& layer : layers) sum += layer.*field;
  return sum;
}

size_t BloomShape::bytes() const {
  size_t sum = 0;
  for (const BloomLayer& layer : layers) sum += layer.bytes();
  return sum;
}

// Layers that were reserved concurrently may together exceed the limit, and must still load.
bool BloomShape::is_valid() const {
  return !layers.empty() && layers.size() <= kBloomLayersMax &&
         std::ranges::all_of(layers, &BloomLayer::is_valid) && bytes() <= 3 * kSketchBytesMax &&
         options < 2 * kNonScaling && expansion <= kExpansionMax;
}

// A full layer refutes an item after two bits on average, and each new layer has one more hash.
size_t BloomShape::probes_per_item(size_t added) const {
  if (layers.empty()) return 0;
  const size_t new_layers =
      scales() && expansion == 1 ? std::min(added / layers.back().capacity, kBloomLayersMax) : 0;
  return 2 * layers.size() + layers.back().hashes + 3 * new_layers / 2;
}

std::string BloomShape::header() const {
  std::string encoded;
  append_little_endian(encoded, sum_of(&BloomLayer::items), 8);
  for (const uint64_t field : {layers.size(), options, expansion})
    append_little_endian(encoded, field, 4);
  for (const BloomLayer& layer : layers) encoded += layer.encode();
  return encoded;
}

std::optional<BloomShape> BloomShape::from_header(std::string_view bytes) {
  object::ByteReader in(bytes);
  const uint64_t items = in.fixed64(), layers = little_endian(in.raw(4));
  BloomShape shape{little_endian(in.raw(4)), little_endian(in.raw(4))};
  while (in.ok() && shape.layers.size() < layers) shape.layers.push_back(BloomLayer::decode(in));
  if (!in.finished() || !shape.is_valid() || items != shape.sum_of(&BloomLayer::items))
    return std::nullopt;
  return shape;
}

ModuleValue BloomImage::encode() const {
  ModuleValue value{
      ValueType::bloom,
      kBloomFormatVersion,
      {shape.sum_of(&BloomLayer::items), shape.layers.size(), shape.options, shape.expansion}};
  size_t offset = 0;
  for (const BloomLayer& layer : shape.layers) {
    value.fields.insert(value.fields.end(), {layer.capacity, layer.error_rate, layer.hashes,
                                             layer.bits_per_item, layer.bits, layer.log2_bits});
    value.fields.emplace_back(bits.substr(offset, layer.bytes()));
    value.fields.emplace_back(layer.items);
    offset += layer.bytes();
  }
  return value;
}

std::optional<BloomImage> BloomImage::decode(const ModuleValue& value) {
  ModuleFields in(value);
  in.next<uint64_t>();  // the sum of the layers' items
  const uint64_t layers = in.next<uint64_t>();
  BloomImage image{{in.next<uint64_t>(), in.next<uint64_t>()}, {}};
  while (in.ok() && image.shape.layers.size() < layers) {
    BloomLayer& layer = image.shape.layers.emplace_back();
    layer.capacity = in.next<uint64_t>();
    layer.error_rate = in.next<double>();
    layer.hashes = in.next<uint64_t>();
    layer.bits_per_item = in.next<double>();
    layer.bits = in.next<uint64_t>();
    layer.log2_bits = in.next<uint64_t>();
    const auto& bits = in.next<std::string>();
    layer.items = in.next<uint64_t>();
    // An early RedisBloom did not round the size to whole words.
    if (!layer.is_valid() || 8 * bits.size() < layer.bits || bits.size() > layer.bytes())
      return std::nullopt;
    image.bits.append(bits).append(layer.bytes() - bits.size(), '\0');
  }
  if (!in.finished() || !image.shape.is_valid()) return std::nullopt;
  return image;
}

BloomHash::BloomHash(const BloomShape& shape, std::string_view item) {
  constexpr uint32_t kNarrowSeed = 0x9747b28c;
  const bool is_wide = (shape.options & BloomShape::kWideHash) != 0;
  first_ = is_wide ? object::murmur64(item, object::kMurmur64Factor)
                   : object::murmur32(item, kNarrowSeed);
  step_ = is_wide ? object::murmur64(item, first_)
                  : object::murmur32(item, static_cast<uint32_t>(first_));
}

}  // namespace quorate::redis
