// Arbitrary bytes as a query, as an expression of FT.AGGREGATE and as a shape in well-known text.
// It needs no shard, so it runs many more inputs than search_fuzzer.cc.
//
// Each input is refused or evaluated, and a query matches no document twice.
#include <cstddef>
#include <cstdint>
#include <memory>
#include <set>
#include <string_view>

#include "quorate/protocol/resp/request_parser.h"
#include "quorate/runtime/assert.h"

#include "search/aggregate/expression.h"
#include "search/base/refusal.h"
#include "search/query/explanation.h"
#include "search/query/matcher.h"
#include "search/shape/shape.h"

namespace quorate::redis::search {
namespace {

constexpr std::string_view kTriangle = "POLYGON((0 0, 0 4, 4 0, 0 0))";

std::unique_ptr<Index> make_index() {
  RequestParser parser;
  parser.parse(
      "i SCHEMA t TEXT g TAG INDEXMISSING n NUMERIC p GEO "
      "v VECTOR FLAT 6 TYPE FLOAT16 DIM 2 DISTANCE_METRIC L2 s GEOSHAPE FLAT\r\n");
  auto index =
      std::make_unique<Index>(std::make_shared<Definition>(Definition::parse(parser.args())));
  Pace pace;
  std::vector<FieldValues> values(index->definition().fields.size());
  values[0].strings.emplace_back("the fox is red");
  index->put(object::Key::of("a", 0, 0), values, 0, 1, pace);
  values[0].strings.emplace_back("red foxes run");
  values[1].strings.emplace_back("x,y");
  values[2].numbers = values[3].numbers = {1};
  values[4].strings.emplace_back("abcd");
  values[5].shape = Shape::parse(values[5].strings.emplace_back("POINT(1 1)"), Surface::flat);
  index->put(object::Key::of("b", 0, 0), values, 0, 1, pace);
  return index;
}

template <Dialect Grammar>
void run_query(std::string_view text, Pace& pace) {
  static const std::unique_ptr<Index> kIndex = make_index();
  QueryOptions options;
  options.dialect = Grammar;
  options.parameters = {{"q", "abcd"}, {"n", "2"}, {"s", kTriangle}};
  const Query query = parse_query(text, kIndex->definition(), options);
  QUORATE_ASSERT(!explain(query, kIndex->definition()).empty());
  std::set<DocumentId> found;
  Matcher(*kIndex, query, pace)
      .visit([](DocumentId) { return true; },
             [&](DocumentId id, double) {
               QUORATE_ASSERT(!found.contains(id));
               found.insert(id);
             });
}

void run_expression(std::string_view text, Pace& pace) {
  const Row row{{"t", {std::string("Größe, x")}}, {"p", {std::string("1,2")}}, {"n", {2.5}}};
  Expression::parse(text, [](std::string_view) {}).evaluate(row, pace);
}

template <Surface On>
void run_shape(std::string_view text, Pace& pace) {
  const Shape shape = Shape::parse(text, On), triangle = Shape::parse(kTriangle, On);
  shape.validate(pace);
  for (const Relation relation : {Relation::within, Relation::contains, Relation::intersects})
    shape.relates(relation, triangle, pace);
}

void run_input(std::string_view text) {
  Pace pace;
  for (const auto run : {&run_query<Dialect::first>, &run_query<Dialect::second>, &run_expression,
                         &run_shape<Surface::flat>, &run_shape<Surface::spherical>}) {
    try {
      run(text, pace);
    } catch (const Refusal& refusal) {
      QUORATE_ASSERT(*refusal.what() != '\0');
    }
  }
}

}  // namespace
}  // namespace quorate::redis::search

namespace search_syntax_fuzzer {

int test_one_input(const uint8_t* data, size_t size) {
  quorate::redis::search::run_input({reinterpret_cast<const char*>(data), size});
  return 0;
}

}  // namespace search_syntax_fuzzer
