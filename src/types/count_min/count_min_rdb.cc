// Converts between count-min sketches and RDB values. No command of Redis reads or sets single
// counters, so replicas, --import and --compare use these values too.
//
//   value = width, depth, total, [cell size], cells
//
// Only version 1 (Redis 8.12) has the cell size. It is written only if that is not 4 bytes.
#include <algorithm>
#include <bit>
#include <string>
#include <utility>

#include "quorate/protocol/resp/byte_order.h"

#include "types/count_min/count_min_ref.h"
#include "types/count_min/count_min_type.h"
#include "types/module_type.h"

namespace quorate::redis {
namespace {

constexpr std::string_view kSketchRule =
    "a count-min sketch must be well-formed, with at most 512 MiB, 4096 rows and counters "
    "below 2^32";

bool is_cell_size(uint64_t bytes) {
  return std::has_single_bit(bytes) && bytes <= sizeof(uint64_t);
}

// The counters may have outgrown small cells, because Quorate does not limit them to those.
uint64_t saved_cell_bytes(const CountMinImage& image) {
  uint64_t bytes = is_cell_size(image.cell_bytes) ? image.cell_bytes : sizeof(uint32_t);
  while (bytes < sizeof(uint32_t) && std::ranges::max(image.counters) >> (8 * bytes) != 0)
    bytes *= 2;
  return bytes;
}

// A sketch that a concurrent DEL has left without a root is saved as an empty one.
ModuleValue save_sketch(coordinator::KeySpace& space, const coordinator::KeyRef& key) {
  CountMinRef sketch(space, key);
  const CountMinImage image = sketch.exists() ? sketch.image() : CountMinImage{1, 1, 0, {0}};
  ModuleValue value{ValueType::count_min, 0, {image.width, image.depth, image.total}};
  const uint64_t cell_bytes = saved_cell_bytes(image);
  if (cell_bytes == sizeof(uint32_t)) {
    value.fields.emplace_back(std::string(image.bytes()));
    return value;
  }
  std::string cells;
  for (const uint32_t counter : image.counters) append_little_endian(cells, counter, cell_bytes);
  value.version = 1;
  value.fields.emplace_back(cell_bytes);
  value.fields.emplace_back(std::move(cells));
  return value;
}

std::optional<CountMinImage> decode_sketch(const ModuleValue& value) {
  ModuleFields in(value);
  CountMinImage image{in.next<uint64_t>(), in.next<uint64_t>(), in.next<uint64_t>()};
  if (value.version != 0) image.cell_bytes = in.next<uint64_t>();
  const std::string_view cells = in.next<std::string>();
  if (!in.finished() || !image.has_valid_size() || !is_cell_size(image.cell_bytes) ||
      cells.size() != image.width * image.depth * image.cell_bytes) {
    return std::nullopt;
  }
  image.counters.reserve(image.width * image.depth);
  for (size_t at = 0; at < cells.size(); at += image.cell_bytes) {
    const uint64_t counter = little_endian(cells.substr(at, image.cell_bytes));
    if (counter > UINT32_MAX) return std::nullopt;
    image.counters.push_back(static_cast<uint32_t>(counter));
  }
  return image;
}

void store_sketch(coordinator::KeySpace& space, const coordinator::KeyRef& key,
                  const CountMinImage& image) {
  CountMinRef(space, key).assign(image);
}

// Redis 8.12 writes version 1 for every cell size.
uint64_t digest_of_sketch(RdbInput& input, RdbEncoding /*encoding*/) {
  const std::optional<CountMinImage> image = decode_sketch(read_module_value(input));
  return image ? hash_of(image->bytes(), hash_of(std::to_string(image->total), image->width)) : 0;
}

}  // namespace

constinit const RdbOps kCountMinRdb =
    ModuleRdb<save_sketch, decode_sketch, store_sketch, kSketchRule>::ops(ValueType::count_min);

constinit const ImportOps kCountMinImport = DumpOnlyImport::ops(digest_of_sketch);

}  // namespace quorate::redis
