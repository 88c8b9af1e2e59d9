#include "types/cuckoo/cuckoo_shape.h"

#include <algorithm>
#include <bit>

#include "quorate/engine/sketch_limit.h"
#include "quorate/object/codec.h"
#include "quorate/object/murmur.h"
#include "quorate/protocol/resp/byte_order.h"
#include "quorate/rdb/rdb_module.h"

namespace quorate::redis {

bool CuckooShape::is_valid() const {
  constexpr uint64_t kCountMax = uint64_t{1} << 48;
  const bool grows = std::has_single_bit(expansion) && expansion <= kExpansionMax;
  return std::has_single_bit(buckets) && buckets <= kSketchBytesMax && bucket_size != 0 &&
         bucket_size <= kBucketSizeMax && iterations != 0 && iterations <= kIterationsMax &&
         layers != 0 && layers <= kLayersMax && (grows || (expansion == 0 && layers == 1)) &&
         std::max(items, deletions) <= kCountMax && bytes() <= kSketchBytesMax;
}

// The sum stops beyond the limit, so that is_valid() can use it without an overflow.
size_t CuckooShape::bytes() const {
  size_t sum = 0, layer_bytes = buckets * bucket_size;
  for (size_t i = 0; i < layers && sum <= kSketchBytesMax; ++i) {
    sum += layer_bytes;
    layer_bytes *= expansion;
  }
  return sum;
}

std::string CuckooShape::header() const {
  std::string encoded;
  for (const uint64_t field : {items, buckets, deletions, layers})
    append_little_endian(encoded, field, 8);
  for (const uint64_t field : {bucket_size, iterations, expansion})
    append_little_endian(encoded, field, 2);
  return encoded;
}

std::optional<CuckooShape> CuckooShape::from_header(std::string_view bytes) {
  object::ByteReader in(bytes);
  CuckooShape shape{in.fixed64(), in.fixed64(), in.fixed64(), in.fixed64()};
  for (uint64_t* const field : {&shape.bucket_size, &shape.iterations, &shape.expansion})
    *field = little_endian(in.raw(2));
  return in.finished() && shape.is_valid() ? std::optional(shape) : std::nullopt;
}

ModuleValue CuckooImage::encode() const {
  constexpr unsigned kFormatVersion = 4;
  ModuleValue value{ValueType::cuckoo,
                    kFormatVersion,
                    {shape.layers, shape.buckets, shape.items, shape.deletions, shape.bucket_size,
                     shape.iterations, shape.expansion}};
  object::ByteReader rest(slots);
  for (uint64_t i = 0, buckets = shape.buckets; i < shape.layers; ++i, buckets *= shape.expansion) {
    value.fields.emplace_back(buckets);
    value.fields.emplace_back(std::string(rest.raw(buckets * shape.bucket_size)));
  }
  return value;
}

std::optional<CuckooImage> CuckooImage::decode(const ModuleValue& value) {
  ModuleFields in(value);
  CuckooImage image{};
  CuckooShape& shape = image.shape;
  for (uint64_t* const field : {&shape.layers, &shape.buckets, &shape.items, &shape.deletions,
                                &shape.bucket_size, &shape.iterations, &shape.expansion}) {
    *field = in.next<uint64_t>();
  }
  if (!shape.is_valid()) return std::nullopt;
  for (uint64_t i = 0, buckets = shape.buckets; i < shape.layers; ++i, buckets *= shape.expansion) {
    if (in.next<uint64_t>() != buckets) return std::nullopt;
    const auto& slots = in.next<std::string>();
    if (slots.size() != buckets * shape.bucket_size) return std::nullopt;
    image.slots += slots;
  }
  if (!in.finished()) return std::nullopt;
  return image;
}

CuckooHash CuckooHash::of(std::string_view item) {
  const uint64_t hash = object::murmur64(item, 0);
  return {static_cast<char>(hash % 255 + 1), hash};
}

}  // namespace quorate::redis
