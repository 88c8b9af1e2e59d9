// Converts between vector sets and RDB values.
//
//   value   = dimensions, count, quantization | links << 8, flags, [input dimensions, matrix],
//             element …
//   element = name, [attributes], vector, count of the following numbers, id, top level,
//             (count of links, capacity, id …) for each level, norm | scale << 32
//
// Redis searches the graph as it was saved, so a value must have a good one. Quorate builds its
// own, and read_module_value() keeps only the last number of each element.
#include <algorithm>
#include <bit>
#include <fmt/format.h>
#include <optional>
#include <string>
#include <vector>

#include "quorate/runtime/assert.h"
#include "quorate/types/vector_set/vector_set_ref.h"

#include "types/module_type.h"
#include "types/vector_set/vector_set_type.h"

namespace quorate::redis {
namespace {

constexpr uint64_t kHasProjection = 1, kHasAttributes = 2;

// The elements view the RDB value.
struct DecodedVectorSet {
  VectorShape shape;
  std::vector<VectorElement> elements;
};

// Redis can also save the farthest link of each level, and computes it if it is left out like this.
std::vector<uint64_t> numbers_of_element(const VectorShape& shape, const Embedding& embedding,
                                         size_t rank,
                                         const coordinator::VectorGraphs::Links& links) {
  std::vector<uint64_t> numbers{rank + 1, links.size() - 1};
  for (size_t level = 0; level < links.size(); ++level) {
    const size_t capacity = level == 0 ? 2 * shape.links : shape.links;
    numbers.insert(numbers.end(), {links[level].size(), std::max(links[level].size(), capacity)});
    for (const uint32_t neighbor : links[level]) numbers.push_back(uint64_t{neighbor} + 1);
  }
  const float scale = shape.quantization == Quantization::int8 ? embedding.scale : 0;
  numbers.push_back(uint64_t{std::bit_cast<uint32_t>(scale)} << 32 |
                    std::bit_cast<uint32_t>(embedding.norm));
  return numbers;
}

// The fields are written one by one, because a ModuleValue would take 40 bytes for each link.
void write_vector_set(RdbOutput& output, coordinator::KeySpace& space,
                      const coordinator::KeyRef& key, RdbEncoding /*encoding*/) {
  QUORATE_ASSERT(space.vector_graphs() != nullptr);
  const auto links = space.vector_graphs()->links(key);
  VectorSetRef set(space, key);
  const VectorShape& shape = set.shape();
  ModuleValue head{ValueType::vector_set};
  head.fields = {uint64_t{shape.dimensions}, uint64_t{set.size()},
                 static_cast<uint64_t>(shape.quantization) | uint64_t{shape.links} << 8,
                 kHasAttributes | (shape.input_dimensions != 0 ? kHasProjection : 0)};
  if (shape.input_dimensions != 0) {
    head.fields.emplace_back(uint64_t{shape.input_dimensions});
    head.fields.emplace_back(std::string(bytes_of_floats(projection_matrix(shape))));
  }
  size_t rank = 0;
  std::string scratch;
  write_module_value(output, head, [&](const WriteModuleField& write) {
    set.visit_from({}, [&](const VectorElement& element) {
      write(std::string(element.name));
      write(std::string(element.attributes));
      write(std::string(redis_bytes(shape, element.embedding, scratch)));
      const auto numbers = numbers_of_element(shape, element.embedding, rank, links.at(rank));
      write(uint64_t{numbers.size()});
      for (const uint64_t number : numbers) write(number);
      ++rank;
      return true;
    });
  });
}

std::optional<DecodedVectorSet> decode_vector_set(const ModuleValue& value) {
  ModuleFields in(value);
  const auto next_size = [&in] {
    return static_cast<uint32_t>(std::min<uint64_t>(in.next<uint64_t>(), UINT32_MAX));
  };
  DecodedVectorSet set;
  VectorShape& shape = set.shape;
  shape.dimensions = next_size();
  const uint32_t count = next_size(), options = next_size(), flags = next_size();
  shape.quantization = static_cast<Quantization>(options & 0xff);
  if (options >> 8 != 0) shape.links = options >> 8;
  const bool has_projection = (flags & kHasProjection) != 0;
  if (has_projection) shape.input_dimensions = next_size();
  if (!shape.is_valid() || count > VectorSetRef::kElementsMax) return std::nullopt;
  if (has_projection) {
    const std::string_view matrix = in.next<std::string>();
    if (matrix.size() != sizeof(float) * shape.dimensions * shape.input_dimensions ||
        matrix != bytes_of_floats(projection_matrix(shape))) {
      return std::nullopt;
    }
  }
  while (set.elements.size() < count) {
    VectorElement element{in.next<std::string>(), {}};
    if ((flags & kHasAttributes) != 0) element.attributes = in.next<std::string>();
    element.embedding.bytes = in.next<std::string>();
    const uint64_t sizes = in.next<uint64_t>();
    element.embedding.norm = std::bit_cast<float>(static_cast<uint32_t>(sizes));
    if (shape.quantization == Quantization::int8)
      element.embedding.scale = std::bit_cast<float>(static_cast<uint32_t>(sizes >> 32));
    if (!in.ok() || element.embedding.bytes.size() != shape.vector_bytes()) return std::nullopt;
    set.elements.push_back(element);
  }
  if (!in.finished()) return std::nullopt;
  return set;
}

std::string_view vector_set_refusal(const ModuleValue& value) {
  if (decode_vector_set(value)) return {};
  return "a vector set must be well-formed, with at most 4 million elements, and a projection of "
         "at most 16 million numbers";
}

void read_vector_set(RdbInput& input, RdbEncoding /*encoding*/, coordinator::KeySpace& space,
                     const coordinator::KeyRef& key, uint64_t /*expiry_ms*/) {
  const ModuleValue value = read_module_value(input);
  const auto decoded = decode_vector_set(value);
  if (!decoded) return;
  VectorSetRef set(space, key);
  set.create(decoded->shape);
  for (const VectorElement& element : decoded->elements) set.put(element);
  if (space.vector_graphs() != nullptr) space.vector_graphs()->prepare(set.key());
}

}  // namespace

// The norms are left out. A Redis replica computes them from the quantized vectors that it is sent.
uint64_t digest_of_vector_set(RdbInput& input, RdbEncoding /*encoding*/) {
  const ModuleValue value = read_module_value(input);
  const auto set = decode_vector_set(value);
  if (!set) return 0;
  const VectorShape& shape = set->shape;
  uint64_t sum = hash_of(fmt::format("{} {} {} {}", shape.quantization_name(), shape.links,
                                     shape.dimensions, shape.input_dimensions));
  for (const auto& [name, embedding, attributes] : set->elements)
    sum += hash_of(name, hash_of(attributes, hash_of(embedding.bytes)));
  return sum;
}

constinit const RdbOps kVectorSetRdb{
    .value_type = ValueType::vector_set,
    .unique_elements = false,
    .module_refusal = vector_set_refusal,
    .encoding = fixed_encoding<RdbEncoding::module>,
    .encoding_of_pieces = fixed_encoding<RdbEncoding::module>,
    .rdb9_encoding = RdbEncoding::module,
    .write = write_vector_set,
    .write_piece = write_texts<&DumpedElement::value>,  // unused: RDB cannot divide the value
    .write_tail = write_no_tail,
    .read = read_vector_set,
};

}  // namespace quorate::redis
