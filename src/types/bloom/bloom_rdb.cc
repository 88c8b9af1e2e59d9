// Converts between Bloom filters and RDB values.
#include "types/bloom/bloom_ref.h"
#include "types/bloom/bloom_type.h"
#include "types/module_type.h"

namespace quorate::redis {
namespace {

constexpr std::string_view kFilterRule =
    "a Bloom filter must be well-formed, with layers of at most 512 MiB";

// A filter that a concurrent DEL has left without layers is saved as an empty one.
ModuleValue save_filter(coordinator::KeySpace& space, const coordinator::KeyRef& key) {
  BloomRef filter(space, key);
  BloomImage image{filter.shape(), {}};
  for (size_t i = 0; i < image.shape.layers.size(); ++i) {
    image.bits += filter.bits_of(i).copy(0, image.shape.layers[i].bytes());
  }
  if (!filter.exists()) {
    image.shape.layers = {BloomLayer::sized_for(kDefaultBloomCapacity, kDefaultBloomErrorRate / 2)};
    image.bits.resize(image.shape.bytes());
  }
  return image.encode();
}

void store_filter(coordinator::KeySpace& space, const coordinator::KeyRef& key,
                  const BloomImage& image) {
  BloomRef filter(space, key);
  filter.create(image.shape);
  object::ByteReader bits(image.bits);
  for (size_t i = 0; i < image.shape.layers.size(); ++i) {
    filter.bits_of(i).assign(0, bits.raw(image.shape.layers[i].bytes()));
  }
}

}  // namespace

constinit const RdbOps kBloomRdb =
    ModuleRdb<save_filter, BloomImage::decode, store_filter, kFilterRule>::ops(ValueType::bloom);

}  // namespace quorate::redis
