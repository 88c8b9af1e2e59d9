#include "quorate/types/vector_set/vector_set_ref.h"

#include <array>
#include <cstdint>
#include <cstring>

namespace quorate::redis {
namespace {

using StoredShape = std::array<uint32_t, 4>;

struct StoredVectorHead {
  uint32_t quantization = 0, dimensions = 0;
  float norm = 0, scale = 0;
};

template <class Stored>
std::string_view bytes_of_stored(const Stored& stored) {
  return {reinterpret_cast<const char*>(&stored), sizeof stored};
}

// Returns zeros if there are too few bytes.
template <class Stored>
Stored stored_in(std::string_view bytes) {
  Stored stored{};
  if (bytes.size() >= sizeof stored)
    std::memcpy(static_cast<void*>(&stored), bytes.data(), sizeof stored);
  return stored;
}

}  // namespace

VectorSetRef::VectorSetRef(coordinator::KeySpace& space, const coordinator::KeyRef& key)
    : CollectionRef(space, key, kType) {
  if (!exists()) return;
  const auto root = stored_in<StoredShape>(get({}, scratch_).value_or(""));
  const VectorShape shape{static_cast<Quantization>(root[0]), root[1], root[2], root[3]};
  if (shape.is_valid()) shape_ = shape;
}

std::string_view VectorSetRef::element_id(std::string_view name) {
  return id_.assign(kIdPrefix).append(name);
}

VectorElement VectorSetRef::decode(std::string_view name, std::string_view stored) {
  const auto head = stored_in<StoredVectorHead>(stored);
  const VectorShape own{.quantization = static_cast<Quantization>(head.quantization),
                        .dimensions = head.dimensions};
  const size_t end = sizeof head + own.vector_bytes();
  const std::string_view attributes = end <= stored.size() ? stored.substr(end) : "";
  if (end > stored.size() || own.quantization != shape_.quantization ||
      own.dimensions != shape_.dimensions) {
    zeros_.resize(shape_.vector_bytes());
    return {name, {zeros_}, attributes};
  }
  return {
      name, {stored.substr(sizeof head, own.vector_bytes()), head.norm, head.scale}, attributes};
}

std::optional<VectorElement> VectorSetRef::find(std::string_view name) {
  const auto state = space_.element(key_, element_id(name));
  if (!state) return std::nullopt;
  return decode(name, space_.text(*state, scratch_));
}

std::string_view VectorSetRef::name_at(size_t rank) {
  const storage::ElementTree& tree = elements().tree();
  return tree.at(tree.rank_of(tree.place_of(kIdPrefix)) + rank).id.substr(kIdPrefix.size());
}

void VectorSetRef::visit_from(std::string_view from,
                              const std::function<bool(const VectorElement&)>& visit) {
  if (!exists()) return;
  const storage::ElementTree& tree = elements().tree();
  const size_t rank = tree.rank_of(tree.place_of(element_id(from)));
  if (rank == tree.size()) return;
  storage::ElementPlace place = tree.place_at(rank);
  do {
    const storage::ElementView element = place.element();
    if (!element.id.starts_with(kIdPrefix)) return;
    if (!visit(decode(element.id.substr(kIdPrefix.size()), space_.text(element.state, scratch_))))
      return;
  } while (tree.move(place, storage::ElementTree::Way::forward));
}

void VectorSetRef::create(const VectorShape& shape) {
  shape_ = shape;
  const StoredShape root{static_cast<uint32_t>(shape.quantization), shape.links, shape.dimensions,
                         shape.input_dimensions};
  space_.put_root(key_, id_of({}), bytes_of_stored(root));
}

void VectorSetRef::put(const VectorElement& element) {
  const StoredVectorHead head{static_cast<uint32_t>(shape_.quantization), shape_.dimensions,
                              element.embedding.norm, element.embedding.scale};
  std::string stored(bytes_of_stored(head));
  stored.append(element.embedding.bytes).append(element.attributes);
  space_.put_element(key_, element_id(element.name), stored, 0);
}

bool VectorSetRef::remove(std::string_view name) {
  if (!find(name)) return false;
  if (size() > 1) {
    space_.remove_element(key_, element_id(name));
  } else {
    clear();
  }
  return true;
}

}  // namespace quorate::redis
