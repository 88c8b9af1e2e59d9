// Query evaluates the paths of one command on one document.
//
// A path such as $..*..*..* takes polynomial time. So a Query gives the document a budget of
// steps that is proportional to its size, and a Refusal is thrown when it is used up.
// Thread: the shard's.
#pragma once

#include <boost/container/small_vector.hpp>
#include <cstddef>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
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

// Most paths within a filter have one match.
using Nodes = boost::container::small_vector<Node, 1>;

// The budget of a command that evaluates many paths, each with a Query of its own.
class SharedBudget {
 public:
  // Throws a Refusal if the paths so far have cost more than their documents allow together.
  // REQUIRES: the name of the document's key outlives this object.
  void charge(const Document& document);

 private:
  std::set<std::string_view> keys_;
  size_t spent_ = 0, allowed_ = 0;
};

class Query {
 public:
  Query(Document& document, Node root);

  // Returns the matches in the order that RFC 9535 defines.
  Nodes select(std::span<const Segment> path) { return select(root_, path); }

 private:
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
  bool matches_regex(const std::string& text, std::string_view pattern, bool is_whole);
  const re2::RE2& regex(std::string_view pattern);

  Document& document_;
  const Node root_;
  std::map<std::string, std::shared_ptr<re2::RE2>, std::less<>> regexes_;
};

}  // namespace quorate::redis::json
