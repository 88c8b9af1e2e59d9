#include "search/query/explanation.h"

#include <cmath>
#include <fmt/format.h>
#include <utility>

#include "search/base/refusal.h"
#include "search/base/value.h"
#include "search/text/stemmer.h"

namespace quorate::redis::search {
namespace {

std::string explained_pattern(const Clause& clause) {
  switch (clause.match) {
    case TermMatch::prefix:
      return "PREFIX{" + clause.text + "*}";
    case TermMatch::suffix:
      return "SUFFIX{*" + clause.text + "}";
    case TermMatch::infix:
      return "INFIX{*" + clause.text + "*}";
    case TermMatch::glob:
      return "WILDCARD{" + clause.text + "}";
    case TermMatch::fuzzy:
      return "FUZZY{" + clause.text + "}";
    default:
      return clause.text;
  }
}

bool is_phrase(const Clause& clause) {
  return clause.proximity.in_order && clause.proximity.slop == 0U;
}

std::string explained_attributes(const Clause& clause) {
  std::string text;
  if (clause.weight != 1) text += " $weight: " + number_text(clause.weight) + ";";
  if (clause.kind == Clause::Kind::all_of && !is_phrase(clause)) {
    const Proximity& proximity = clause.proximity;
    if (proximity.slop) text += fmt::format(" $slop: {};", *proximity.slop);
    if (proximity.in_order) text += " $inorder: true;";
  }
  return text.empty() ? text : " => {" + text + " }";
}

// The parser has replaced an exclusive bound by the next number, which has many more digits.
std::pair<double, const char*> explained_bound(double bound, double outwards) {
  const double next = std::nextafter(bound, outwards);
  if (std::isfinite(bound) && fmt::to_string(next).size() + 2 < fmt::to_string(bound).size())
    return {next, "<"};
  return {bound, "<="};
}

class Explanation {
 public:
  Explanation(const Query& query, const Definition& definition)
      : query_(query), definition_(definition), stemmer_(definition.language) {}

  std::vector<std::string> take() {
    if (!query_.is_knn) {
      add_clause(query_.filter);
      return std::move(lines_);
    }
    const VectorClause& knn = query_.vectors.back();
    const std::string nearest =
        vector_text(fmt::format("K={} nearest vectors", knn.wanted.count), knn);
    if (query_.filter.kind == Clause::Kind::everything) return {"VECTOR " + nearest};
    open("VECTOR {");
    add_clause(query_.filter);
    close(" => " + nearest);
    return std::move(lines_);
  }

 private:
  void add(const std::string& text) {
    constexpr size_t kExplanationBytesMax = size_t{4} << 20;
    bytes_ += lines_.emplace_back(std::string(2 * depth_, ' ') + text).size();
    if (bytes_ > kExplanationBytesMax) throw Refusal("ERR the explanation exceeds 4 MiB");
  }
  void open(const std::string& heading) {
    add(heading);
    ++depth_;
  }
  void close(const std::string& suffix) {
    --depth_;
    add("}" + suffix);
  }

  const std::string& name_of(FieldId field) const { return definition_.fields[field].name; }

  std::string vector_text(const std::string& wanted, const VectorClause& vector) const {
    const std::string& name = vector.distance_name;
    return fmt::format("{{{} in vector index associated with field @{}{}}}", wanted,
                       name_of(vector.field),
                       name.empty() ? "" : ", yields distance as `" + name + "`");
  }

  void add_words(const Clause& clause) {
    std::string fields;
    if (clause.field_set != 0) {
      for (const FieldId field : query_.text_fields[clause.field_set])
        fields += (fields.empty() ? "@" : "|") + name_of(field);
      fields += fields.empty() ? "@NULL:" : ":";
    }
    if (clause.match != TermMatch::stem)
      return add(fields + explained_pattern(clause) + explained_attributes(clause));
    open(fields + "UNION {");
    add(fields + clause.text);
    const std::string stem = stemmer_.stem(clause.text);
    add(fields + "+" + stem + "(expanded)");
    if (stem != clause.text) add(fields + stem + "(expanded)");
    for (const std::string& synonym : clause.synonyms) add(fields + synonym + "(expanded)");
    close(explained_attributes(clause));
  }

  void add_field_clause(const Clause& clause, const std::string& name) {
    if (clause.kind == Clause::Kind::range) {
      const auto [least, above] = explained_bound(clause.range.least, -HUGE_VAL);
      const auto [most, below] = explained_bound(clause.range.most, HUGE_VAL);
      add(fmt::format("NUMERIC {{{:f} {} @{} {} {:f}}}", least, above, name, below, most));
    } else if (clause.kind == Clause::Kind::area) {
      add(fmt::format("GEO {}:{{{},{} --> {} m}}", name, clause.area.center.longitude,
                      clause.area.center.latitude, clause.area.half_width_m));
    } else if (clause.kind == Clause::Kind::shape) {
      const std::string_view relation = kRelationNames[static_cast<size_t>(clause.relation)];
      add(fmt::format("GEOSHAPE{{@{} {}}}", name, relation));
    } else if (clause.match == TermMatch::missing) {
      add("ISMISSING{" + name + "}");
    } else {
      open("TAG:@" + name + " {");
      add(explained_pattern(clause));
      close(explained_attributes(clause));
    }
  }

  void add_group(const std::string& heading, const Clause& clause) {
    open(heading);
    for (const Clause& child : clause.children) add_clause(child);
    close(explained_attributes(clause));
  }

  void add_clause(const Clause& clause) {
    if (clause.field) return add_field_clause(clause, name_of(*clause.field));
    switch (clause.kind) {
      case Clause::Kind::everything:
        return add("<WILDCARD>");
      case Clause::Kind::all_of:
        return add_group(is_phrase(clause) ? "EXACT {" : "INTERSECT {", clause);
      case Clause::Kind::any_of:
        return add_group("UNION {", clause);
      case Clause::Kind::negation:
        return add_group("NOT{", clause);
      case Clause::Kind::optional:
        return add_group("OPTIONAL{", clause);
      case Clause::Kind::terms:
        return add_words(clause);
      case Clause::Kind::vector_range: {
        const VectorClause& vector = query_.vectors[clause.vector];
        const std::string within = fmt::format("Vectors within {} distance", vector.wanted.radius);
        return add("VECTOR " + vector_text(within, vector));
      }
      default:
        return add("<empty>");
    }
  }

  const Query& query_;
  const Definition& definition_;
  Stemmer stemmer_;
  std::vector<std::string> lines_;
  size_t depth_ = 0, bytes_ = 0;
};

}  // namespace

std::vector<std::string> explain(const Query& query, const Definition& definition) {
  return Explanation(query, definition).take();
}

}  // namespace quorate::redis::search
