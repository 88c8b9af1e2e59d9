// VectorSetRef is the typed reference through which commands read and change a vector set.
//
//   name              payload
//   (the root)        quantization u32, links u32, dimensions u32, input dimensions u32
//   'e', an element   quantization u32, dimensions u32, norm f32, scale f32, vector, attributes
//
// Numbers are little-endian. If two regions create a key with different shapes, the newer root
// wins, and the other region's elements read as zero vectors. Returned views are valid until the
// key changes or the next element is read. Thread: the shard's.
#pragma once

#include <cstddef>
#include <functional>
#include <optional>
#include <string>
#include <string_view>

#include "quorate/coordinator/values/collection_ref.h"
#include "quorate/types/vector_set/embedding.h"

namespace quorate::redis {

struct VectorElement {
  std::string_view name;
  Embedding embedding;
  std::string_view attributes = {};  // empty if it has none
};

class VectorSetRef : private coordinator::CollectionRef {
 public:
  static constexpr storage::ElementType kType = storage::ElementType::vector_set;
  static constexpr size_t kElementsMax = 4'000'000;  // docs/reference/limits.md
  // The id of an element is this, followed by its name.
  static constexpr std::string_view kIdPrefix = "Ve";

  // REQUIRES: the key does not exist, or is a vector set.
  VectorSetRef(coordinator::KeySpace& space, const coordinator::KeyRef& key);

  using CollectionRef::exists;
  const coordinator::KeyRef& key() const { return key_; }
  // Concurrent removals can leave a set that exists and is empty.
  size_t size() const { return exists() ? CollectionRef::size() - 1 : 0; }
  const VectorShape& shape() const { return shape_; }

  std::optional<VectorElement> find(std::string_view name);
  // REQUIRES: rank < size().
  std::string_view name_at(size_t rank);
  // Calls `visit` in order for the names that are not less than `from`, until it returns false.
  void visit_from(std::string_view from, const std::function<bool(const VectorElement&)>& visit);

  // REQUIRES: the key does not exist, and the shape is valid.
  void create(const VectorShape& shape);
  // REQUIRES: the key exists, and the embedding has its shape.
  void put(const VectorElement& element);
  // Returns whether the element existed. The key is removed with its last one.
  bool remove(std::string_view name);

 private:
  std::string_view element_id(std::string_view name);
  VectorElement decode(std::string_view name, std::string_view stored);

  VectorShape shape_{.dimensions = 1};
  std::string id_, scratch_, zeros_;
};

}  // namespace quorate::redis
