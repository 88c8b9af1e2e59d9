#include "search/query/matcher.h"

#include <algorithm>
#include <boost/container/flat_map.hpp>
#include <boost/container/small_vector.hpp>
#include <cmath>
#include <utility>

#include "search/base/refusal.h"

namespace quorate::redis::search {
namespace {

// Returns the text with which all terms of the clause begin.
std::string_view fixed_prefix(const Clause& clause) {
  const std::string_view text = clause.text;
  if (clause.match == TermMatch::glob) return text.substr(0, text.find_first_of("*?\\"));
  return clause.match == TermMatch::prefix ? text : std::string_view();
}

using PositionLists = std::vector<std::vector<uint32_t>>;

// Whether one position of each list can be chosen, in ascending order, within `span` positions.
bool has_ordered_window(const PositionLists& lists, uint64_t span, Pace& pace) {
  for (const uint32_t first : lists[0]) {
    uint32_t last = first;
    for (size_t i = 1; i < lists.size() && last - first < span; ++i) {
      const auto next = std::ranges::upper_bound(lists[i], last);
      if (next == lists[i].end()) return false;
      last = *next;
      pace.step();
    }
    if (last - first < span) return true;
  }
  return false;
}

// The same in any order.
bool has_window(const PositionLists& lists, uint64_t span, Pace& pace) {
  std::vector<std::span<const uint32_t>> rests(lists.begin(), lists.end());
  for (;; pace.step(rests.size())) {
    const auto [low, high] =
        std::ranges::minmax_element(rests, {}, [](auto rest) { return rest[0]; });
    if ((*high)[0] - (*low)[0] < span) return true;
    *low = low->subspan(1);
    if (low->empty()) return false;
  }
}

// Returns the smallest difference between a position of one list and one of the other.
uint32_t least_gap(std::span<const uint32_t> one, std::span<const uint32_t> other) {
  uint32_t least = UINT32_MAX;
  while (!one.empty() && !other.empty()) {
    if (one[0] > other[0]) std::swap(one, other);
    least = std::min(least, other[0] - one[0]);
    one = one.subspan(1);
  }
  return least;
}

std::string_view profiled_type(const Clause& clause) {
  switch (clause.kind) {
    case Clause::Kind::everything:
      return "WILDCARD";
    case Clause::Kind::stop_word:
      return "EMPTY";
    case Clause::Kind::all_of:
      return "INTERSECT";
    case Clause::Kind::any_of:
      return "UNION";
    case Clause::Kind::negation:
      return "NOT";
    case Clause::Kind::optional:
      return "OPTIONAL";
    case Clause::Kind::terms:
      if (clause.match == TermMatch::missing) return "MISSING";
      return clause.is_text() ? "TEXT" : "TAG";
    case Clause::Kind::range:
      return "NUMERIC";
    case Clause::Kind::vector_range:
      return "VECTOR";
    case Clause::Kind::area:
      return "GEO";
    case Clause::Kind::shape:
      return "GEO-SHAPE";
  }
  std::unreachable();
}

}  // namespace

Matcher::Matcher(Index& index, const Query& query, Pace& pace)
    : index_(index), query_(query), pace_(pace) {
  for (const VectorClause& vector : query.vectors) {
    probes_.push_back(index.vectors(vector.field)->probe(vector.components));
  }
  for (const Shape& shape : query.shapes) shape.validate(pace);
  root_ = compile(query.filter);
}

// ---- planning

void Matcher::expand(const Clause& clause, FieldId field, std::vector<const Term*>& terms) {
  const auto add = [&](const Term& term) {
    if (++expansions_ > kExpansionsMax) {
      throw Refusal("ERR the patterns of the query match more than a million terms");
    }
    terms.push_back(&term);
  };
  TermDictionary& dictionary = index_.terms(field);
  const TermDictionary::Terms& all = dictionary.terms();
  pace_.step(8);
  if (clause.match == TermMatch::missing) return add(dictionary.missing());
  const auto add_word = [&](const std::string& word) {
    if (const auto found = all.find(word); found != all.end()) add(found->second);
    pace_.step(8);
  };
  if (clause.match == TermMatch::exact) return add_word(clause.text);
  if (clause.match == TermMatch::stem) {
    std::ranges::for_each(clause.synonyms, add_word);
    return dictionary.visit_inflections(clause.text, add);
  }
  const std::string_view prefix = fixed_prefix(clause);
  const size_t known = terms.size();
  for (auto at = all.lower_bound(prefix); at != all.end() && at->first.starts_with(prefix); ++at) {
    pace_.step_bytes(at->first.size() * clause.text.size());
    if (clause.fits_pattern(at->first)) add(at->second);
    if (terms.size() - known > query_.expansions_max)
      throw Refusal("ERR a pattern matches more terms than MAXPREFIXEXPANSIONS allows");
  }
}

void Matcher::find_terms(Node& node) {
  const Clause& clause = *node.clause;
  for (const FieldId field :
       clause.field ? std::span(&*clause.field, 1) : query_.text_fields[clause.field_set]) {
    expand(clause, field, node.terms);
  }
  std::ranges::sort(node.terms);
  node.terms.erase(std::unique(node.terms.begin(), node.terms.end()), node.terms.end());
  node.is_inflected = clause.match == TermMatch::stem && index_.is_inflected(clause.text);
  boost::container::flat_map<FieldId, size_t> postings;
  for (const Term* const term : node.terms) {
    const size_t documents = term->documents.size();
    node.cost += documents;
    if (clause.is_pattern()) continue;
    postings[term->field] += documents;
    node.with_forms = std::max(node.with_forms, postings[term->field]);
    if (term->text == clause.text) {
      node.with_word = std::max(node.with_word, documents);
    } else if (clause.match == TermMatch::stem) {
      node.has_other_forms = true;
    }
  }
}

Matcher::Node Matcher::compile(const Clause& clause) {
  // Comparing a vector during a scan is cheaper than testing a candidate.
  constexpr size_t kScannedPerCandidate = 4;
  Node node{.clause = &clause};
  for (const Clause& child : clause.children) node.children.push_back(compile(child));
  node.has_vectors = clause.kind == Clause::Kind::vector_range ||
                     std::ranges::any_of(node.children, &Node::has_vectors);
  switch (clause.kind) {
    case Clause::Kind::stop_word:
      break;
    case Clause::Kind::all_of:
      node.cost = std::ranges::min_element(node.children, {}, &Node::cost)->cost;
      break;
    case Clause::Kind::any_of:
      for (const Node& child : node.children) node.cost += child.cost;
      break;
    case Clause::Kind::terms:
      find_terms(node);
      break;
    case Clause::Kind::area:
      for (const GeohashRange& cells : clause.area.ranges()) {
        node.ranges.push_back({static_cast<double>(cells.first), static_cast<double>(cells.end)});
      }
      break;
    case Clause::Kind::range:
      node.ranges.push_back(clause.range);
      break;
    case Clause::Kind::shape:
      if (clause.relation == Relation::disjoint) {
        node.cost = index_.end();
      } else {
        node.near_shape = index_.shapes(*clause.field).near(query_.shapes[clause.shape], pace_);
        node.cost = node.near_shape.size();
      }
      break;
    case Clause::Kind::vector_range: {
      const VectorClause& vector = query_.vectors[clause.vector];
      node.cost = index_.vectors(vector.field)->cost(vector.wanted) / kScannedPerCandidate;
      break;
    }
    default:
      node.cost = index_.end();
  }
  for (const NumberRange& range : node.ranges)
    node.cost += index_.numbers(*clause.field).count(range);
  return node;
}

// ---- candidates

void Matcher::visit_candidates(const Node& node, const VisitDocument& visit) {
  const Clause& clause = *node.clause;
  if (node.cost >= index_.end()) {
    for (DocumentId id = 0; id < index_.end(); ++id, pace_.step()) {
      if (index_.document(id).is_live) visit(id);
    }
  } else if (clause.kind == Clause::Kind::all_of) {
    visit_candidates(*std::ranges::min_element(node.children, {}, &Node::cost), visit);
  } else if (clause.kind == Clause::Kind::vector_range) {
    const VectorClause& vector = query_.vectors[clause.vector];
    const DocumentFilter any = [](DocumentId) { return true; };
    for (const Neighbor& found :
         index_.vectors(vector.field)->find(probes_[clause.vector], vector.wanted, any, pace_)) {
      visit(found.id);
    }
  } else {
    for (const Node& child : node.children) visit_candidates(child, visit);
    for (const Term* const term : node.terms)
      std::ranges::for_each(term->documents, std::cref(visit));
    for (const NumberRange& range : node.ranges) index_.numbers(*clause.field).visit(range, visit);
    std::ranges::for_each(node.near_shape, std::cref(visit));
  }
}

void Matcher::restrict_to(std::vector<DocumentId> documents) {
  if (documents.size() < root_.cost) candidates_ = std::move(documents);
}

void Matcher::visit_distinct_candidates(const VisitDocument& visit) {
  if (candidates_) {
    std::ranges::for_each(*candidates_, std::cref(visit));
    return;
  }
  VisitedSet& visited = index_.visited();
  visited.reset(index_.end());
  visit_candidates(root_, [&](DocumentId id) {
    pace_.step(2);
    if (visited.insert(id)) visit(id);
  });
}

// A selective filter provides the candidates. Otherwise the vector index does, and tests the filter
// only for those that are near enough.
std::vector<Neighbor> Matcher::nearest(const DocumentFilter& filter) {
  const VectorClause& knn = query_.vectors.back();
  FieldVectors& vectors = *index_.vectors(knn.field);
  const DocumentFilter passes = [&](DocumentId id) { return filter(id) && test(root_, id); };
  const size_t cost = candidates_ ? candidates_->size() : root_.cost;
  if (cost >= vectors.cost(knn.wanted) * 2 || cost >= index_.end() / 2) {
    return vectors.find(probes_.back(), knn.wanted, passes, pace_);
  }
  std::vector<DocumentId> candidates;
  visit_distinct_candidates([&](DocumentId id) { candidates.push_back(id); });
  return vectors.find_among(candidates, probes_.back(), knn.wanted, passes, pace_);
}

void Matcher::visit(const DocumentFilter& filter,
                    const std::function<void(DocumentId, double)>& visit) {
  const auto report = [&](DocumentId id) {
    const auto score = test(root_, id);
    if (!score) return;
    const Document& document = index_.document(id);
    double total = scoring_.of_document(document, *score, pace_);
    if (scoring_.penalizes_distance()) total /= distance_of_words(document);
    if (std::isnan(total)) total = 0;
    best_score_ = std::max(best_score_, total);
    visit(id, total);
  };
  if (query_.is_knn) {
    for (const Neighbor& found : nearest(filter)) report(found.id);
    return;
  }
  visit_distinct_candidates([&](DocumentId id) {
    if (filter(id)) report(id);
  });
}

std::vector<ClauseProfile> Matcher::profile() const {
  std::vector<ClauseProfile> clauses;
  for (std::vector<const Node*> left{&root_}; !left.empty(); pace_.step()) {
    const Node& node = *left.back();
    left.pop_back();
    clauses.push_back({profiled_type(*node.clause), node.clause->text, node.cost, node.tested,
                       node.matched, node.children.size()});
    for (size_t i = node.children.size(); i > 0; --i) left.push_back(&node.children[i - 1]);
  }
  return clauses;
}

// ---- testing a document

std::optional<double> Matcher::distance(size_t vector, DocumentId id) {
  const VectorClause& clause = query_.vectors[vector];
  const auto exact = index_.vectors(clause.field)->distance(probes_[vector], id, pace_);
  return exact && *exact <= clause.wanted.radius ? exact : std::nullopt;
}

std::optional<double> Matcher::test(const Node& node, DocumentId id) {
  const std::optional<double> score = evaluate(node, id);
  ++node.tested;
  if (score) ++node.matched;
  return score;
}

std::optional<double> Matcher::evaluate(const Node& node, DocumentId id) {
  const auto verdict = [](bool matches) { return matches ? std::optional(0.0) : std::nullopt; };
  const Clause& clause = *node.clause;
  std::optional<double> score;
  pace_.step();
  switch (clause.kind) {
    case Clause::Kind::everything:
    case Clause::Kind::stop_word:
      return verdict(clause.kind == Clause::Kind::everything);
    case Clause::Kind::negation:
      return verdict(!test(node.children[0], id));
    case Clause::Kind::range:
    case Clause::Kind::area:
      return verdict(test_numbers(node, index_.document(id)));
    case Clause::Kind::vector_range:
      return verdict(distance(clause.vector, id).has_value());
    case Clause::Kind::shape: {
      const Shape* const own = index_.shapes(*clause.field).find(id);
      return verdict(own != nullptr &&
                     own->relates(clause.relation, query_.shapes[clause.shape], pace_));
    }
    case Clause::Kind::optional:
      score = test(node.children[0], id).value_or(0);
      break;
    case Clause::Kind::all_of:
      score = test_all(node, id);
      break;
    case Clause::Kind::any_of:
      score = test_any(node, id);
      break;
    case Clause::Kind::terms:
      score = test_terms(node, index_.document(id));
      break;
  }
  if (score) *score *= clause.weight;
  return score;
}

std::optional<double> Matcher::test_all(const Node& node, DocumentId id) {
  double sum = 0;
  for (const Node& child : node.children) {
    const auto score = test(child, id);
    if (!score) return std::nullopt;
    sum += *score;
  }
  if (node.clause->proximity.applies() && !are_close(node, index_.document(id)))
    return std::nullopt;
  return sum;
}

// Testing every child of a long union on every candidate would take quadratic time. So once that
// has cost as much as finding all matches of the union, they are found.
std::optional<double> Matcher::test_any(const Node& node, DocumentId id) {
  constexpr size_t kShortUnion = 16;
  if (node.matches == nullptr && node.children.size() > kShortUnion && !node.has_vectors) {
    node.tests += node.children.size();
    if (node.tests > node.cost) collect_matches(node);
  }
  if (node.matches != nullptr) {
    const auto found = node.matches->find(id);
    return found == node.matches->end() ? std::nullopt : std::optional(found->second.score);
  }
  std::optional<double> score;
  for (const Node& child : node.children) {
    if (const auto own = test(child, id)) score = scoring_.of_union(score.value_or(0), *own);
  }
  return score;
}

void Matcher::collect_matches(const Node& node) {
  auto matches = std::make_unique<UnionMatches>();
  for (const Node& child : node.children) {
    visit_candidates(child, [&](DocumentId id) {
      const auto score = test(child, id);
      if (!score) return;
      UnionMatch& match = (*matches)[id];
      if (std::exchange(match.last_child, &child) != &child)
        match.score = scoring_.of_union(match.score, *score);
    });
  }
  node.matches = std::move(matches);
}

bool Matcher::test_numbers(const Node& node, const Document& document) {
  const Clause& clause = *node.clause;
  if (index_.definition().fields[*clause.field].no_index) return false;
  pace_.step(document.numbers.size());
  return std::ranges::any_of(document.numbers, [&](const auto& entry) {
    if (entry.first != *clause.field) return false;
    if (clause.kind == Clause::Kind::range) return clause.range.contains(entry.second);
    return clause.area.distance_to(place_of(entry.second)).has_value();
  });
}

// Calls visit(i) for each Document::terms[i] that the node has.
template <class Visit>
void Matcher::visit_occurrences(const Node& node, const Document& document, Visit visit) {
  pace_.step(std::min(node.terms.size(), document.terms.size()));
  if (node.terms.size() <= document.terms.size()) {
    for (const Term* const term : node.terms) {
      if (const size_t i = document.find(term); i != document.terms.size()) visit(i);
    }
    return;
  }
  for (size_t i = 0; i < document.terms.size(); ++i) {
    const Term* const term = document.terms[i].term;
    if (std::ranges::binary_search(node.terms, term)) visit(i);
  }
}

// Redis scores an inflected word twice: as itself, and as its stem.
double Matcher::score_of(const Node& node, const Document& document, FieldId field,
                         double frequency, size_t documents) const {
  const double score = scoring_.of_term(document, field, frequency, documents);
  const bool has_stem = node.is_inflected && !index_.definition().fields[field].no_stem;
  return has_stem ? scoring_.of_union(score, score) : score;
}

// Rounding makes a sum independent of the order of its terms, which is that of their addresses.
std::optional<double> Matcher::test_terms(const Node& node, const Document& document) {
  if (node.has_other_forms) return test_forms(node, document);
  double score = 0;
  size_t found = 0;
  visit_occurrences(node, document, [&](size_t i) {
    ++found;
    const auto frequency = static_cast<double>(document.positions_of(i).size());
    if (frequency == 0) return;  // It is a tag.
    const Term& term = *document.terms[i].term;
    if (node.clause->is_pattern()) {
      const double own = scoring_.of_term(document, term.field, frequency, term.documents.size());
      score = scoring_.of_union(score, own);
    } else {
      score += score_of(node, document, term.field, frequency, node.with_word);
    }
  });
  if (found == 0) return std::nullopt;
  return found == 1 ? score : static_cast<float>(score);
}

// All forms of a word count as one term, so a rare form earns no more than a common one. The score
// is the mean of that term's and the very word's, which favors the documents that have the word.
std::optional<double> Matcher::test_forms(const Node& node, const Document& document) {
  boost::container::small_vector<std::pair<FieldId, double>, 4> frequencies;
  double score = 0;
  visit_occurrences(node, document, [&](size_t i) {
    const auto frequency = static_cast<double>(document.positions_of(i).size());
    const Term& term = *document.terms[i].term;
    if (term.text == node.clause->text)
      score += score_of(node, document, term.field, frequency, node.with_word);
    pace_.step(frequencies.size());
    for (auto& [field, sum] : frequencies) {
      if (field != term.field) continue;
      sum += frequency;
      return;
    }
    frequencies.emplace_back(term.field, frequency);
  });
  if (frequencies.empty()) return std::nullopt;
  for (const auto& [field, frequency] : frequencies)
    score += score_of(node, document, field, frequency, node.with_forms);
  return static_cast<float>(score / 2);
}

// Returns the Euclidean norm of the gaps between consecutive words of the query, rounded down.
double Matcher::distance_of_words(const Document& document) {
  const PositionLists lists = positions_of_children(root_, document);
  double squares = 0;
  for (size_t i = 1; i < lists.size(); ++i)
    squares += std::pow(least_gap(lists[i - 1], lists[i]), 2);
  return std::max(1.0, std::floor(std::sqrt(squares)));
}

void Matcher::add_positions(const Node& node, const Document& document,
                            std::vector<uint32_t>& positions) {
  if (node.clause->kind == Clause::Kind::negation || node.clause->kind == Clause::Kind::optional)
    return;
  for (const Node& child : node.children) add_positions(child, document, positions);
  visit_occurrences(node, document, [&](size_t i) {
    const auto own = document.positions_of(i);
    positions.insert(positions.end(), own.begin(), own.end());
    pace_.step(own.size());
  });
}

// Children without words, such as tags and ranges, have no position and are left out.
PositionLists Matcher::positions_of_children(const Node& node, const Document& document) {
  constexpr size_t kPositionsMax = 4'000'000;
  PositionLists lists;
  size_t count = 0;
  for (const Node& child : node.children) {
    add_positions(child, document, lists.emplace_back());
    count += lists.back().size();
    if (count > kPositionsMax) throw Refusal("ERR a phrase is too expensive for a document");
    std::ranges::sort(lists.back());
    if (lists.back().empty()) lists.pop_back();
  }
  return lists;
}

bool Matcher::are_close(const Node& node, const Document& document) {
  const PositionLists lists = positions_of_children(node, document);
  if (lists.size() < 2) return true;
  const Proximity& proximity = node.clause->proximity;
  const uint64_t span = lists.size() + uint64_t{proximity.slop.value_or(UINT32_MAX)};
  return proximity.in_order ? has_ordered_window(lists, span, pace_)
                            : has_window(lists, span, pace_);
}

}  // namespace quorate::redis::search
