// Query evaluates the paths of one command on one document.
//
// A path such as $..*..*..* takes polynomial time. So a Query gives the document a budget of
// steps that is proportional to its size, and a Refusal is thrown when it is used up.
// Thread: the shard's.
#pragma once

#include <cstddef>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "types/json/json_document.h"
#include "types/json/json_path.h"

namespace re2 {
class RE2;
}

namespace quorate::redis::json {

inline constexpr size_t kMatchesMax = 1'000'000;

class Query {
 public:
  Query(Document& document, Node root);

  // Returns the matches in the order that RFC 9535 defines.
  std::vector<Node> select(std::span<const Segment> path) { return select(root_, path); }

 private:
  using Nodes = std::vector<Node>;

  Nodes select(const Node& from, std::span<const Segment> path);
  void apply(const Segment& segment, const Node& node, Nodes& matches);
  void apply(const Selector& selector, Container& container, Nodes& matches);
  void apply_slice(const Selector& slice, Container& array, Nodes& matches);
  void add(Node node, Nodes& matches);

  bool test(const Expression& condition, const Node& current);
  bool test_comparison(const Expression& comparison, const Node& current);
  Nodes matches_of(const Expression& query, const Node& current);
  bool compares(Expression::Type type, const Node& left, const Node& right);
  // In both of these, a computed value views `scratch`.
  Nodes values_of(const Expression& term, const Node& current, std::string& scratch);
  std::optional<Node> value_of(const Expression& term, const Node& current, std::string& scratch);
  const re2::RE2& regex(std::string_view pattern);

  Document& document_;
  const Node root_;
  std::map<std::string, std::shared_ptr<re2::RE2>, std::less<>> regexes_;
};

}  // namespace quorate::redis::json
