// Converts between count-min sketches and RDB values. No command of Redis reads or sets single
// counters, so replicas, --import and --compare use these values too.
#include <cstring>
#include <string>

#include "types/count_min/count_min_ref.h"
#include "types/count_min/count_min_type.h"
#include "types/module_type.h"
#include "types/sketch_type.h"

namespace quorate::redis {
namespace {

constexpr std::string_view kSketchRule =
    "a count-min sketch must be well-formed, with at most 512 MiB and 4096 rows";

// A sketch that a concurrent DEL has left without a root is saved as an empty one.
ModuleValue save_sketch(coordinator::KeySpace& space, const coordinator::KeyRef& key) {
  CountMinRef sketch(space, key);
  const CountMinImage image = sketch.exists() ? sketch.image() : CountMinImage{1, 1, 0, {0}};
  ModuleValue value{ValueType::count_min, 0, {image.width, image.depth, image.total}};
  value.fields.emplace_back(std::string(image.bytes()));
  return value;
}

std::optional<CountMinImage> decode_sketch(const ModuleValue& value) {
  ModuleFields in(value);
  CountMinImage image{in.next<uint64_t>(), in.next<uint64_t>(), in.next<uint64_t>()};
  const auto& bytes = in.next<std::string>();
  if (!in.finished() || !image.has_valid_size() ||
      bytes.size() != image.width * image.depth * sizeof(uint32_t)) {
    return std::nullopt;
  }
  image.counters.resize(image.width * image.depth);
  std::memcpy(image.counters.data(), bytes.data(), bytes.size());
  return image;
}

void store_sketch(coordinator::KeySpace& space, const coordinator::KeyRef& key,
                  const CountMinImage& image) {
  CountMinRef(space, key).assign(image);
}

}  // namespace

constinit const RdbOps kCountMinRdb =
    ModuleRdb<save_sketch, decode_sketch, store_sketch, kSketchRule>::ops(ValueType::count_min);

constinit const ReplicaOps kCountMinReplica = kSentWhole<kCountMinRdb>;

constinit const ImportOps kCountMinImport = DumpOnlyImport::ops(digest_of_module_fields);

}  // namespace quorate::redis
