#include "types/json/json_query.h"

#include <algorithm>
#include <re2/re2.h>

namespace quorate::redis::json {
namespace {

constexpr size_t kStepsMin = 2'000'000, kStepsPerByte = 2;
constexpr size_t kKeptRegexesMax = 64;
constexpr int64_t kRegexBytesMax = 1 << 20;

size_t code_points_in(std::string_view name) {
  const auto begins_one = [](unsigned char c) { return (c & 0xc0) != 0x80; };
  return static_cast<size_t>(std::ranges::count_if(unescape(name), begins_one));
}

// An upper bound for the states in which a search can be at once. A class such as \pL has many
// instructions, but few of them are active, whereas a counted repetition multiplies them.
size_t active_states_max(const RE2& regex) {
  const auto instructions = static_cast<size_t>(regex.ProgramSize());
  const std::string& pattern = regex.pattern();
  return pattern.contains('{') ? instructions : std::min(instructions, 2 * pattern.size());
}

}  // namespace

// The first path in a document may cost as much as it could alone, but further ones only a part.
void SharedBudget::charge(const Document& document) {
  constexpr size_t kStepsPerPath = 256, kBytesPerStep = 4;
  spent_ += document.steps_spent();
  allowed_ += kStepsPerPath;
  if (document.steps_spent() != 0 && keys_.insert(document.key().key.name).second) {
    const size_t bytes = document.stored_bytes();
    allowed_ += std::min(document.steps_spent(), kStepsPerByte * bytes) + bytes / kBytesPerStep;
  }
  if (spent_ > kStepsMin + allowed_)
    throw Refusal("ERR the paths are too expensive for these documents");
}

Query::Query(Document& document, Node root) : document_(document), root_(std::move(root)) {
  document.set_budget(kStepsMin + kStepsPerByte * document.stored_bytes());
}

// ---- segments

Nodes Query::select(const Node& from, std::span<const Segment> path) {
  if (path.empty()) return {from};
  Nodes nodes;
  apply(path.front(), from, nodes);
  for (const Segment& segment : path.subspan(1)) {
    if (nodes.empty()) break;
    Nodes next;
    next.reserve(nodes.size());
    for (const Node& node : nodes) apply(segment, node, next);
    nodes = std::move(next);
  }
  return nodes;
}

void Query::add(Node node, Nodes& matches) {
  document_.spend(1);
  if (matches.size() == kMatchesMax) throw Refusal("ERR the path has more than a million matches");
  matches.push_back(std::move(node));
}

void Query::apply(const Segment& segment, const Node& node, Nodes& matches) {
  if (!is_container(node.text)) return;
  document_.spend(segment.selectors.size());
  Container container(document_, node);
  for (const Selector& selector : segment.selectors) apply(selector, container, matches);
  if (!segment.descends) return;
  container.visit([&](const Node& child) { apply(segment, child, matches); });
}

void Query::apply(const Selector& selector, Container& container, Nodes& matches) {
  const bool is_array = container.node().kind() == Kind::array;
  switch (selector.type) {
    case Selector::Type::name:
      if (is_array) return;
      if (auto member = container.member(selector.name)) add(*std::move(member), matches);
      return;
    case Selector::Type::index: {
      const auto index =
          static_cast<size_t>(*selector.start) + (*selector.start < 0 ? container.size() : 0);
      if (is_array && index < container.size()) add(container.element(index), matches);
      return;
    }
    case Selector::Type::slice:
      if (is_array) apply_slice(selector, container, matches);
      return;
    case Selector::Type::wildcard:
      if (matches.empty()) matches.reserve(std::min(container.size(), kMatchesMax));
      [[fallthrough]];
    case Selector::Type::filter:
      return container.visit([&](const Node& child) {
        if (selector.filter == nullptr || test(*selector.filter, child)) add(child, matches);
      });
  }
}

void Query::apply_slice(const Selector& slice, Container& array, Nodes& matches) {
  const auto size = static_cast<int64_t>(array.size());
  const int64_t step = std::clamp(slice.step, -size, size);
  if (step == 0) return;
  const int64_t low = step > 0 ? 0 : -1, high = low + size;
  const auto bound = [&](std::optional<int64_t> given, int64_t otherwise) {
    return given ? std::clamp(*given < 0 ? *given + size : *given, low, high) : otherwise;
  };
  const int64_t end = bound(slice.end, step > 0 ? high : low);
  for (int64_t i = bound(slice.start, step > 0 ? low : high); step > 0 ? i < end : i > end;
       i += step) {
    add(array.element(static_cast<size_t>(i)), matches);
  }
}

// ---- filters

Nodes Query::matches_of(const Expression& query, const Node& current) {
  return select(query.type == Expression::Type::absolute_query ? root_ : current, query.segments);
}

bool Query::test(const Expression& condition, const Node& current) {
  using Type = Expression::Type;
  document_.spend(1);
  const auto holds = [&](const Expression& operand) { return test(operand, current); };
  if (condition.is_query()) return !matches_of(condition, current).empty();
  if (condition.type == Type::any) return std::ranges::any_of(condition.operands, holds);
  if (condition.type == Type::all) return std::ranges::all_of(condition.operands, holds);
  if (condition.type == Type::negation) return !holds(condition.operands.front());
  if (condition.operands.size() == 2) return test_comparison(condition, current);
  std::string scratch;
  const auto value = value_of(condition, current, scratch);
  return value && value->text != "false";
}

// As in Redis, and unlike in RFC 9535, it holds if it does for any matches of the two operands.
bool Query::test_comparison(const Expression& comparison, const Node& current) {
  std::string left_scratch, right_scratch;
  const Nodes lefts = values_of(comparison.operands[0], current, left_scratch);
  const Nodes rights = values_of(comparison.operands[1], current, right_scratch);
  for (const Node& left : lefts) {
    for (const Node& right : rights) {
      if (compares(comparison.type, left, right)) return true;
      document_.spend(1);
    }
  }
  return false;
}

Nodes Query::values_of(const Expression& term, const Node& current, std::string& scratch) {
  if (term.is_query()) return matches_of(term, current);
  auto value = value_of(term, current, scratch);
  return value ? Nodes{*std::move(value)} : Nodes();
}

bool Query::compares(Expression::Type type, const Node& left, const Node& right) {
  using Type = Expression::Type;
  const bool accepts_equal = type == Type::equal || type == Type::less_or_equal;
  if (left.kind() != right.kind()) return false;
  if (accepts_equal && document_.equal(left, right)) return true;
  const bool orders = type == Type::less || type == Type::less_or_equal;
  if (orders && left.kind() == Kind::number) {
    return std::is_lt(compare(document_.number(left), document_.number(right)));
  }
  if (type == Type::equal || left.kind() != Kind::string) return false;
  document_.spend_on(left.text);
  document_.spend_on(right.text);
  const std::string one = unescape(inside(left.text)), other = unescape(inside(right.text));
  if (orders) return one < other;
  return matches_regex(one, other, type == Type::match);
}

// RE2 takes a few nanoseconds per byte while its automaton fits into its cache, and otherwise as
// much for each active state. It does not say which happened, so a search pays for its time. It
// cannot be interrupted, so that of a large expression starts only if the worst case is affordable.
bool Query::matches_regex(const std::string& text, std::string_view pattern, bool is_whole) {
  const RE2& compiled = regex(pattern);
  if (!compiled.ok()) return false;
  constexpr size_t kFewStates = 64, kStatesPerStep = 8, kStepsPerUs = 16;
  const size_t states = active_states_max(compiled);
  const size_t steps_max = text.size() * states / kStatesPerStep;
  if (states > kFewStates) document_.require(steps_max);
  const runtime::Clock& clock = document_.space().store().core().loop().clock();
  const uint64_t began_us = clock.latest_us();
  const bool matches =
      is_whole ? RE2::FullMatch(text, compiled) : RE2::PartialMatch(text, compiled);
  document_.spend(std::min(steps_max, (clock.latest_us() - began_us) * kStepsPerUs));
  return matches;
}

std::optional<Node> Query::value_of(const Expression& term, const Node& current,
                                    std::string& scratch) {
  using Type = Expression::Type;
  const auto number = [&scratch](size_t count) { return Node{scratch = std::to_string(count)}; };
  if (term.type == Type::literal) return Node{term.literal};
  if (term.is_query()) {
    Nodes found = matches_of(term, current);
    return found.size() == 1 ? std::optional(std::move(found.front())) : std::nullopt;
  }
  if (term.type > Type::value) return Node{test(term, current) ? "true" : "false"};
  if (term.type == Type::count) return number(matches_of(term.operands.front(), current).size());
  auto operand = value_of(term.operands.front(), current, scratch);
  if (!operand || term.type == Type::value) return operand;
  if (is_container(operand->text)) return number(Container(document_, *operand).size());
  if (operand->kind() != Kind::string) return std::nullopt;
  document_.spend_on(operand->text);
  return number(code_points_in(inside(operand->text)));
}

const RE2& Query::regex(std::string_view pattern) {
  if (const auto known = regexes_.find(pattern); known != regexes_.end()) return *known->second;
  if (pattern.size() > kPathBytesMax) throw Refusal("ERR the regular expression exceeds 64 KiB");
  if (regexes_.size() == kKeptRegexesMax) regexes_.clear();
  RE2::Options options(RE2::Quiet);
  options.set_max_mem(kRegexBytesMax);
  std::string text(pattern);
  auto compiled = std::make_shared<RE2>(text, options);
  if (compiled->error_code() == RE2::ErrorPatternTooLarge) {
    throw Refusal("ERR the regular expression is too large");
  }
  document_.spend(text.size() + static_cast<size_t>(std::max(compiled->ProgramSize(), 0)));
  return *regexes_.emplace(std::move(text), std::move(compiled)).first->second;
}

}  // namespace quorate::redis::json
