// A Shape is a point or a polygon of a GEOSHAPE field, and a ShapeIndex has those of one field.
//
// The relations are those of the OGC's Simple Features, so a point on the boundary of a polygon
// intersects it but is not within it. On the sphere, coordinates are longitude and latitude in
// degrees, and edges are arcs of great circles. Errors: Refusal.
// Thread: any thread may read a Shape. A ShapeIndex belongs to its shard.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string_view>
#include <utility>
#include <vector>

#include "search/base/pace.h"
#include "search/vector/record_array.h"

namespace quorate::redis::search {

// The limit of docs/reference/limits.md.
inline constexpr size_t kShapePointsMax = 16'384;

enum class Surface : uint8_t { flat, spherical };
inline constexpr std::array<std::string_view, 2> kSurfaceNames{"FLAT", "SPHERICAL"};

enum class Relation : uint8_t { within, contains, intersects, disjoint };
inline constexpr std::array<std::string_view, 4> kRelationNames{"WITHIN", "CONTAINS", "INTERSECTS",
                                                                "DISJOINT"};

class Shape {
 public:
  // Parses well-known text (WKT) in linear time. It closes and orients the rings of a polygon.
  static Shape parse(std::string_view text, Surface surface);

  // Refuses a polygon that is not valid, such as one that crosses itself.
  void validate(Pace& pace) const;
  // REQUIRES: both shapes are valid, and on the same surface.
  bool relates(Relation relation, const Shape& other, Pace& pace) const;

 private:
  friend class ShapeIndex;
  struct Geometry;

  explicit Shape(std::shared_ptr<const Geometry> geometry) : geometry_(std::move(geometry)) {}

  std::shared_ptr<const Geometry> geometry_;
};

class ShapeIndex {
 public:
  ShapeIndex();
  ~ShapeIndex();
  ShapeIndex(const ShapeIndex&) = delete;
  ShapeIndex& operator=(const ShapeIndex&) = delete;

  // Replaces or removes the shape of the document.
  void set(DocumentId document, const std::optional<Shape>& shape, Pace& pace);
  // Frees the memory in slices.
  void dispose(Pace& pace);

  // Returns null if the document has no shape.
  const Shape* find(DocumentId document) const;
  // Returns the documents whose bounding boxes overlap that of the shape.
  std::vector<DocumentId> near(const Shape& shape, Pace& pace) const;
  size_t memory_bytes() const { return bytes_ + shapes_.capacity() * sizeof(shapes_[0]); }

 private:
  struct Tree;

  std::unique_ptr<Tree> tree_;
  std::vector<std::optional<Shape>> shapes_;  // by document
  size_t bytes_ = 0;
};

}  // namespace quorate::redis::search
