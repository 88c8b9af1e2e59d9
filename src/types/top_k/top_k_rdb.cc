// Converts between top-k sketches and RDB values. No command of Redis reads or sets single cells,
// so replicas, --import and --compare use these values too.
#include <optional>
#include <string>
#include <utility>

#include "quorate/protocol/resp/byte_order.h"

#include "types/module_type.h"
#include "types/top_k/top_k_ref.h"
#include "types/top_k/top_k_type.h"

namespace quorate::redis {
namespace {

constexpr std::string_view kTopKRule =
    "a top-k sketch must be well-formed, with at most 65000 items, 4096 rows and 512 MiB";

// Redis saves a place of the heap as it is in memory: the fingerprint, the item's length, a
// pointer, the count and padding.
constexpr size_t kPlaceBytes = 24, kPlaceCountOffset = 16;

// An item ends with a NUL. A vacant place has the empty item and the count 0.
ModuleValue encode_top_k(TopKImage image) {
  const TopKShape& shape = image.shape;
  image.cells.resize(shape.bytes());
  image.list.resize(shape.k);
  std::string heap;
  for (const auto& [item, count] : image.list) {
    append_little_endian(heap, item ? top_fingerprint(*item) : 0, 4);
    append_little_endian(heap, item ? item->size() : 0, 4);
    append_little_endian(heap, 0, 8);
    append_little_endian(heap, count, 8);
  }
  ModuleValue value{ValueType::top_k, 0, {shape.k, shape.width, shape.depth, shape.decay}};
  value.fields.emplace_back(std::move(image.cells));
  value.fields.emplace_back(std::move(heap));
  for (const TopEntry& entry : image.list)
    value.fields.emplace_back(entry.item.value_or("") + '\0');
  return value;
}

std::optional<TopKImage> decode_top_k(const ModuleValue& value) {
  ModuleFields in(value);
  TopKImage image{
      {in.next<uint64_t>(), in.next<uint64_t>(), in.next<uint64_t>(), in.next<double>()},
      in.next<std::string>()};
  const std::string_view heap = in.next<std::string>();
  if (!image.shape.is_valid() || image.cells.size() != image.shape.bytes() ||
      heap.size() != image.shape.k * kPlaceBytes) {
    return std::nullopt;
  }
  for (size_t offset = kPlaceCountOffset; offset < heap.size(); offset += kPlaceBytes) {
    const auto& item = in.next<std::string>();
    if (!item.ends_with('\0')) return std::nullopt;
    TopEntry& entry = image.list.emplace_back();
    entry.count = static_cast<uint32_t>(little_endian(heap.substr(offset, 4)));
    if (item.size() > 1 || entry.count != 0) entry.item = item.substr(0, item.size() - 1);
  }
  if (!in.finished()) return std::nullopt;
  return image;
}

// A sketch that a concurrent DEL has left without a root is saved as an empty one.
ModuleValue save_top_k(coordinator::KeySpace& space, const coordinator::KeyRef& key) {
  TopKRef sketch(space, key);
  return encode_top_k(sketch.exists() ? sketch.image() : TopKImage{});
}

void store_top_k(coordinator::KeySpace& space, const coordinator::KeyRef& key,
                 const TopKImage& image) {
  TopKRef(space, key).create(image);
}

// Encoding the value again clears the pointers, and the fingerprints of unused cells do not count.
uint64_t digest_of_top_k(RdbInput& input, RdbEncoding /*encoding*/) {
  auto image = decode_top_k(read_module_value(input));
  if (!image) return 0;
  for (size_t offset = 0; offset < image->cells.size(); offset += sizeof(TopCell)) {
    if (little_endian({&image->cells[offset + sizeof(uint32_t)], sizeof(uint32_t)}) == 0)
      image->cells.replace(offset, sizeof(uint32_t), sizeof(uint32_t), '\0');
  }
  return hash_of(copied_module_value(encode_top_k(*std::move(image))).payload);
}

}  // namespace

constinit const RdbOps kTopKRdb =
    ModuleRdb<save_top_k, decode_top_k, store_top_k, kTopKRule>::ops(ValueType::top_k);

constinit const ImportOps kTopKImport = DumpOnlyImport::ops(digest_of_top_k);

}  // namespace quorate::redis
