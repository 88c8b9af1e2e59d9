// This is the only file that includes Boost.Geometry, which is slow to compile.
#include "search/shape/shape.h"

#ifndef __clang__
#pragma GCC diagnostic ignored "-Wmaybe-uninitialized"  // GCC reports it within Boost.
#pragma GCC diagnostic ignored "-Wsubobject-linkage"    // A unity build includes this file.
#endif

#include <algorithm>
#include <boost/geometry.hpp>
#include <cmath>
#include <string>
#include <type_traits>
#include <variant>

#include "quorate/protocol/table/command_table.h"

#include "search/base/refusal.h"
#include "search/base/value.h"
#include "search/text/words.h"

namespace quorate::redis::search {
namespace {

// The algorithms of Boost may take quadratic time, and have no hook for an interruption. So while a
// ShapeWork exists, each read of a coordinate on its thread counts as work.
class ShapeWork {
 public:
  explicit ShapeWork(Pace& pace) : pace_(pace) { current() = this; }
  ~ShapeWork() { current() = nullptr; }
  ShapeWork(const ShapeWork&) = delete;
  ShapeWork& operator=(const ShapeWork&) = delete;

  static void count_read() {
    ShapeWork* const work = current();
    if (work != nullptr && ++work->reads_ % kReadsPerReport == 0) work->report();
  }

 private:
  static constexpr size_t kReadsPerReport = 64, kReadsMax = 100'000'000;

  static ShapeWork*& current() {
    thread_local ShapeWork* work = nullptr;
    return work;
  }

  // Other code may parse a shape while the fiber is suspended.
  [[gnu::noinline]] void report() {
    if (reads_ > kReadsMax) throw Refusal("ERR the shapes are too complex");
    current() = nullptr;
    pace_.step(kReadsPerReport / 2);
    current() = this;
  }

  Pace& pace_;
  size_t reads_ = 0;
};

template <class System>
struct Vertex {
  std::array<double, 2> at;
};

}  // namespace
}  // namespace quorate::redis::search

// NOLINTBEGIN(readability-identifier-naming): Boost chooses these names.
namespace boost::geometry::traits {

template <class System>
struct tag<quorate::redis::search::Vertex<System>> : std::type_identity<point_tag> {};
template <class System>
struct coordinate_type<quorate::redis::search::Vertex<System>> : std::type_identity<double> {};
template <class System>
struct coordinate_system<quorate::redis::search::Vertex<System>> : std::type_identity<System> {};
template <class System>
struct dimension<quorate::redis::search::Vertex<System>> : std::integral_constant<size_t, 2> {};

template <class System, size_t Axis>
struct access<quorate::redis::search::Vertex<System>, Axis> {
  static double get(const quorate::redis::search::Vertex<System>& vertex) {
    quorate::redis::search::ShapeWork::count_read();
    return vertex.at[Axis];
  }
  static void set(quorate::redis::search::Vertex<System>& vertex, double value) {
    vertex.at[Axis] = value;
  }
};

}  // namespace boost::geometry::traits
// NOLINTEND(readability-identifier-naming)

namespace quorate::redis::search {
namespace {

namespace bg = boost::geometry;

using FlatVertex = Vertex<bg::cs::cartesian>;
using SphereVertex = Vertex<bg::cs::spherical_equatorial<bg::degree>>;
template <class Point>
using Figure = std::variant<Point, bg::model::polygon<Point>>;
using Bounds = bg::model::box<bg::model::point<double, 2, bg::cs::cartesian>>;

// Boost's own reader accepts missing coordinates and NaN, and has no limit.
template <class Point>
class WktParser {
 public:
  explicit WktParser(std::string_view text) : rest_(text) {}

  Figure<Point> parse() {
    const std::string_view kind = token();
    Figure<Point> figure;
    expect("(");
    if (same_name(kind, "POINT")) {
      figure = point();
      expect(")");
    } else if (same_name(kind, "POLYGON")) {
      figure = polygon();
    } else {
      throw Refusal("Invalid shape: expected POINT or POLYGON");
    }
    expect("");
    return figure;
  }

 private:
  std::string_view token() {
    while (!rest_.empty() && is_space(rest_[0])) rest_.remove_prefix(1);
    const size_t end = std::max<size_t>(rest_.find_first_of("(), \t\r\n"), 1);
    const std::string_view taken = rest_.substr(0, end);
    rest_.remove_prefix(taken.size());
    return taken;
  }
  [[noreturn]] static void fail(std::string_view near) {
    throw Refusal("Invalid shape: syntax error near `" + excerpt(near) + "`");
  }
  void expect(std::string_view expected) {
    if (const std::string_view found = token(); found != expected) fail(found);
  }
  // Consumes a comma, or the parenthesis that ends a list.
  bool has_more() {
    const std::string_view found = token();
    if (found != "," && found != ")") fail(found);
    return found == ",";
  }

  double coordinate(double most_on_sphere) {
    constexpr double kMostOnPlane = 1e30;
    const std::string_view text = token();
    const auto number = parse_number(text);
    if (!number) fail(text);
    if (std::abs(*number) > (std::is_same_v<Point, FlatVertex> ? kMostOnPlane : most_on_sphere))
      throw Refusal("Invalid shape: the coordinate " + excerpt(text) + " is out of range");
    return *number;
  }

  Point point() {
    if (++points_ > kShapePointsMax) throw Refusal("ERR a shape has more than 16384 points");
    return {{coordinate(180), coordinate(90)}};
  }

  bg::model::polygon<Point> polygon() {
    bg::model::polygon<Point> all;
    do {
      auto& ring = all.outer().empty() ? all.outer() : all.inners().emplace_back();
      expect("(");
      do {
        ring.push_back(point());
      } while (has_more());
      if (ring.size() < 3) throw Refusal("Invalid shape: a ring has too few points");
    } while (has_more());
    bg::correct(all);
    return all;
  }

  std::string_view rest_;
  size_t points_ = 0;
};

// On the sphere, a shape that reaches a pole or the antimeridian gets all longitudes.
template <class Point>
Bounds bounds_of(const Figure<Point>& figure) {
  bg::model::box<Point> box{};
  std::visit([&](const auto& own) { bg::envelope(own, box); }, figure);
  auto [west, south] = box.min_corner().at;
  auto [east, north] = box.max_corner().at;
  if (std::is_same_v<Point, FlatVertex>) return {{west, south}, {east, north}};
  constexpr double kMargin = 1e-9;
  if (std::max(-west, east) + kMargin >= 180 || std::max(-south, north) + kMargin >= 90) {
    west = -180;
    east = 180;
  }
  return {{west - kMargin, south - kMargin}, {east + kMargin, north + kMargin}};
}

template <class Point>
bool is_within(const Figure<Point>& inner, const Figure<Point>& outer) {
  if (outer.index() == 0)
    return inner.index() == 0 && !bg::disjoint(std::get<0>(inner), std::get<0>(outer));
  return std::visit([&](const auto& own) { return bg::within(own, std::get<1>(outer)); }, inner);
}

template <class Point>
bool are_disjoint(const Figure<Point>& one, const Figure<Point>& other) {
  return std::visit([](const auto& a, const auto& b) { return bg::disjoint(a, b); }, one, other);
}

// Runs an algorithm of Boost at the pace.
template <class Algorithm>
bool run_paced(Pace& pace, Algorithm algorithm) {
  const ShapeWork work(pace);
  try {
    return algorithm();
  } catch (const bg::exception& error) {
    throw Refusal(std::string("Invalid shape: ") + error.what());
  }
}

}  // namespace

struct Shape::Geometry {
  template <class Point>
  explicit Geometry(Figure<Point> own) : bounds(bounds_of(own)), figure(std::move(own)) {
    constexpr size_t kTreeEntryBytes = 80;
    const auto* const polygon = std::get_if<1>(&std::get<Figure<Point>>(figure));
    const size_t points = polygon == nullptr ? 0 : bg::num_points(*polygon);
    bytes = sizeof(Geometry) + kTreeEntryBytes + points * sizeof(Point);
  }

  Bounds bounds;
  std::variant<Figure<FlatVertex>, Figure<SphereVertex>> figure;
  size_t bytes = 0;
};

Shape Shape::parse(std::string_view text, Surface surface) {
  if (surface == Surface::flat)
    return Shape(std::make_shared<const Geometry>(WktParser<FlatVertex>(text).parse()));
  return Shape(std::make_shared<const Geometry>(WktParser<SphereVertex>(text).parse()));
}

void Shape::validate(Pace& pace) const {
  const auto is_valid = [](const auto& figure) {
    return figure.index() == 0 || bg::is_valid(std::get<1>(figure));
  };
  if (!run_paced(pace, [&] { return std::visit(is_valid, geometry_->figure); }))
    throw Refusal("Invalid shape: the polygon has no area, or its rings cross or are misplaced");
}

bool Shape::relates(Relation relation, const Shape& other, Pace& pace) const {
  if (bg::disjoint(geometry_->bounds, other.geometry_->bounds))
    return relation == Relation::disjoint;
  const auto holds = [&]<class Own>(const Own& own) {
    const Own& others = std::get<Own>(other.geometry_->figure);
    if (relation == Relation::within) return is_within(own, others);
    if (relation == Relation::contains) return is_within(others, own);
    return are_disjoint(own, others) == (relation == Relation::disjoint);
  };
  pace.step(8);
  return run_paced(pace, [&] { return std::visit(holds, geometry_->figure); });
}

struct ShapeIndex::Tree {
  using Entry = std::pair<Bounds, DocumentId>;
  // Boost's default compares the boxes too.
  struct IsSameDocument {
    bool operator()(const Entry& one, const Entry& other) const {
      return one.second == other.second;
    }
  };

  bg::index::rtree<Entry, bg::index::quadratic<16>, bg::index::indexable<Entry>, IsSameDocument>
      entries;
};

ShapeIndex::ShapeIndex() : tree_(std::make_unique<Tree>()) {}
ShapeIndex::~ShapeIndex() = default;

const Shape* ShapeIndex::find(DocumentId document) const {
  if (document >= shapes_.size()) return nullptr;
  const std::optional<Shape>& own = shapes_[document];
  return own ? &*own : nullptr;
}

void ShapeIndex::set(DocumentId document, const std::optional<Shape>& shape, Pace& pace) {
  constexpr size_t kTreeChangeSteps = 64;
  if (const Shape* const old = find(document)) {
    tree_->entries.remove(Tree::Entry(old->geometry_->bounds, document));
    bytes_ -= old->geometry_->bytes;
    shapes_[document].reset();
  }
  if (shape) {
    if (document >= shapes_.size()) shapes_.resize(document + size_t{1});
    shapes_[document] = shape;
    tree_->entries.insert(Tree::Entry(shape->geometry_->bounds, document));
    bytes_ += shape->geometry_->bytes;
  }
  pace.step(kTreeChangeSteps);
}

void ShapeIndex::dispose(Pace& pace) {
  for (; !shapes_.empty(); pace.step()) shapes_.pop_back();
  tree_->entries.clear();
}

std::vector<DocumentId> ShapeIndex::near(const Shape& shape, Pace& pace) const {
  std::vector<DocumentId> documents;
  const auto& entries = tree_->entries;
  auto at = entries.qbegin(bg::index::intersects(shape.geometry_->bounds));
  for (const auto end = entries.qend(); at != end; ++at, pace.step())
    documents.push_back(at->second);
  return documents;
}

}  // namespace quorate::redis::search
