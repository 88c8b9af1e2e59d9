#include "search/query/query.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include "quorate/protocol/table/glob.h"

#include "search/base/refusal.h"

namespace quorate::redis::search {
namespace {

void add_child(Clause& parent, Clause child) {
  parent.depth = std::max(parent.depth, child.depth + 1);
  if (parent.depth > kQueryDepthMax) throw Refusal("The query is nested more than 256 levels deep");
  parent.children.push_back(std::move(child));
}

}  // namespace

bool Clause::fits_pattern(std::string_view term) const {
  constexpr size_t kComparisonsMax = size_t{16} << 20;
  const bool is_quadratic = match == TermMatch::infix || match == TermMatch::glob;
  if (is_quadratic && term.size() * text.size() > kComparisonsMax) {
    throw Refusal("ERR a pattern is too expensive for a very long term of the index");
  }
  switch (match) {
    case TermMatch::suffix:
      return term.ends_with(text);
    case TermMatch::infix:
      return term.contains(text);
    case TermMatch::glob:
      return glob_match(text, term);
    case TermMatch::fuzzy:
      return is_within_edits(text, term, edits);
    default:
      return term.starts_with(text);
  }
}

std::optional<size_t> Query::find_distance(std::string_view name) const {
  const auto found = std::ranges::find(vectors, name, &VectorClause::distance_name);
  if (found == vectors.end() || name.empty()) return std::nullopt;
  return static_cast<size_t>(found - vectors.begin());
}

// Query builders nest a chain as ((a | b) | c) | d, which becomes one level.
Clause combined(Clause::Kind kind, std::vector<Clause> children) {
  using Kind = Clause::Kind;
  std::erase_if(children, [](const Clause& child) { return child.kind == Kind::stop_word; });
  if (children.empty()) return {.kind = Kind::stop_word};
  if (children.size() == 1) return std::move(children[0]);
  Clause& first = children[0];
  const bool extends_first = first.kind == kind && first.weight == 1 &&
                             (kind == Kind::any_of || !first.proximity.applies());
  Clause all = extends_first ? std::move(first) : Clause{.kind = kind};
  for (Clause& child : std::span(children).subspan(extends_first ? 1 : 0))
    add_child(all, std::move(child));
  return all;
}

Clause wrapped(Clause::Kind kind, Clause child) {
  if (child.kind == Clause::Kind::stop_word) return child;
  Clause clause{.kind = kind};
  add_child(clause, std::move(child));
  return clause;
}

Clause area_clause(FieldId field, Place center, double radius, std::string_view unit) {
  constexpr std::pair<std::string_view, double> kUnits[] = {
      {"m", 1}, {"km", 1000}, {"mi", 1609.34}, {"ft", 0.3048}};
  constexpr double kAroundTheEarthM = 41e6;
  if (!is_on_map(center)) throw Refusal("Invalid GeoFilter lat/lon");
  if (radius <= 0 || std::isinf(radius)) throw Refusal("Invalid GeoFilter radius");
  const auto* const found =
      std::ranges::find_if(kUnits, [unit](auto each) { return same_name(each.first, unit); });
  if (found == std::end(kUnits)) throw Refusal("Invalid GeoFilter unit");
  Clause clause{.kind = Clause::Kind::area, .field = field};
  clause.area.center = center;
  clause.area.half_width_m = std::min(radius * found->second, kAroundTheEarthM);
  clause.area.half_height_m = clause.area.half_width_m;
  return clause;
}

VectorClause vector_clause(const Definition& definition, FieldId field, std::string_view blob) {
  const VectorOptions& options = definition.fields[field].vector;
  if (blob.size() != options.blob_bytes()) {
    throw Refusal("Error parsing vector similarity query: query vector blob size (" +
                  std::to_string(blob.size()) + ") does not match index's expected size (" +
                  std::to_string(options.blob_bytes()) + ").");
  }
  auto components = decode_vector(options, blob);
  if (!components) throw Refusal("Error parsing vector similarity query: a value is not finite");
  return {field, *std::move(components)};
}

}  // namespace quorate::redis::search
