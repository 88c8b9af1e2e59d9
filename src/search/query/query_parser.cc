// The parser of queries. Its grammar is:
//
//   query   = union [ "=>" "[" "KNN" count "@" field "$" name { option } "]" [ attributes ] ]
//   union   = factor { factor } { "|" factor { factor } }
//   factor  = ( "-" | "~" ) factor | primary [ attributes ]
//   primary = "(" union ")" | "*" | words | "ismissing(@" field ")" | "@" field comparison number
//           | "@" field ":" ( "{" tag { "|" tag } "}" | "[" … "]" )
//           | "@" field { "|" field } ":" factor
#include <algorithm>
#include <cmath>
#include <limits>
#include <utility>

#include "search/base/refusal.h"
#include "search/query/query.h"
#include "search/query/query_scanner.h"

namespace quorate::redis::search {
namespace {

using Kind = Clause::Kind;
constexpr double kInfinity = std::numeric_limits<double>::infinity();

std::string without_escapes(std::string_view text) {
  std::string plain;
  for (size_t i = 0; i < text.size(); ++i) {
    if (text[i] == '\\' && i + 1 < text.size()) ++i;
    plain += text[i];
  }
  return plain;
}

// In w'…' only * and ? are special, whereas glob_match() also has classes.
std::string glob_of_wildcard(std::string_view pattern) {
  std::string glob;
  for (size_t i = 0; i < pattern.size(); ++i) {
    if (pattern[i] == '[') glob += '\\';
    if (pattern[i] == '\\' && i + 1 < pattern.size()) glob += pattern[i++];
    glob += pattern[i];
  }
  return glob;
}

TermMatch affix_match(bool star_before, bool star_after, TermMatch otherwise) {
  if (star_before) return star_after ? TermMatch::infix : TermMatch::suffix;
  return star_after ? TermMatch::prefix : otherwise;
}

Clause combined(Kind kind, std::vector<Clause> children) {
  std::erase_if(children, [](const Clause& child) { return child.kind == Kind::stop_word; });
  if (children.empty()) return {.kind = Kind::stop_word};
  if (children.size() == 1) return std::move(children[0]);
  return {.kind = kind, .children = std::move(children)};
}

Clause wrapped(Kind kind, Clause child) {
  if (child.kind == Kind::stop_word) return child;
  Clause clause{.kind = kind};
  clause.children.push_back(std::move(child));
  return clause;
}

class QueryParser {
 public:
  QueryParser(std::string_view text, const Definition& definition, const QueryOptions& options)
      : in_(text, options), definition_(definition), options_(options) {
    std::vector<FieldId>& all = query_.text_fields.emplace_back();
    for (size_t i = 0; i < definition.fields.size(); ++i) {
      if (definition.fields[i].type == FieldType::text) all.push_back(static_cast<FieldId>(i));
    }
    if (options.text_fields) all = *options.text_fields;
  }

  Query parse() {
    query_.scorer = options_.scorer;
    query_.filter = is_at_end_of_intersection() ? Clause{.kind = Kind::stop_word} : parse_union();
    if (in_.skip("=>")) parse_knn();
    in_.skip_separators();
    if (!in_.rest().empty()) in_.fail();
    return std::move(query_);
  }

 private:
  bool is_at_end_of_intersection() {
    in_.skip_separators();
    return in_.rest().empty() || in_.is_at(")") || in_.is_at("|") || in_.is_at("=>");
  }

  Clause parse_union() {
    std::vector<Clause> alternatives;
    do {
      std::vector<Clause> factors;
      do {
        factors.push_back(parse_factor());
      } while (!is_at_end_of_intersection());
      Clause& all = alternatives.emplace_back(combined(Kind::all_of, std::move(factors)));
      if (!all.proximity.applies()) all.proximity = options_.proximity;
    } while (in_.skip("|"));
    return combined(Kind::any_of, std::move(alternatives));
  }

  Clause parse_factor() {
    if (++depth_ > kQueryDepthMax) in_.fail("The query is nested more than 64 levels deep");
    count_clause();
    in_.skip_separators();
    Clause clause;
    if (in_.skip("-")) {
      clause = wrapped(Kind::negation, parse_factor());
    } else if (in_.skip("~")) {
      clause = wrapped(Kind::optional, parse_factor());
    } else {
      clause = parse_primary();
      parse_attributes(
          clause, clause.kind == Kind::vector_range ? &query_.vectors[clause.vector] : nullptr);
    }
    --depth_;
    return clause;
  }

  void count_clause(size_t clauses = 1) {
    clauses_ += clauses;
    if (clauses_ > kClausesMax) in_.fail("The query has more than 65536 clauses");
  }

  Clause parse_primary() {
    if (in_.skip("(")) {
      Clause inner = parse_union();
      in_.expect(")");
      return inner;
    }
    if (in_.skip("ismissing(")) {
      const FieldId field = parse_field_name();
      if (!definition_.fields[field].index_missing) {
        throw Refusal("'ismissing' requires field '" + excerpt(definition_.fields[field].name) +
                      "' to be defined with 'INDEXMISSING'");
      }
      in_.expect(")");
      return {.kind = Kind::terms, .field = field, .match = TermMatch::missing};
    }
    if (in_.is_at("@")) return parse_field_clause();
    if (in_.is_at("\"")) return parse_phrase();
    if (in_.is_at("%")) return parse_fuzzy();
    if (in_.skip("w'")) return text_clause(TermMatch::glob, parse_wildcard());
    const bool star_before = in_.skip("*");
    const std::string_view next = in_.rest();
    const bool word_follows =
        !next.empty() && (is_word_byte(next[0]) || next[0] == '\\' || next[0] == '$');
    if (star_before && !word_follows) return {.kind = Kind::everything};
    const std::string word = in_.word_or_parameter();
    const bool star_after = in_.rest().starts_with('*') && in_.skip("*");
    const TermMatch whole = options_.verbatim ? TermMatch::exact : TermMatch::stem;
    return text_clause(affix_match(star_before, star_after, whole), word);
  }

  // ---- words

  Clause term_clause(TermMatch match, std::string text) {
    const bool is_pattern = match != TermMatch::exact && match != TermMatch::stem;
    if (is_pattern && text.size() > kPatternBytesMax) in_.fail("A pattern exceeds 1024 bytes");
    term_bytes_ += text.size();  // A parameter may be used many times.
    if (term_bytes_ > kQueryBytesMax) in_.fail("The terms of the query exceed 1 MiB");
    return {.kind = Kind::terms, .match = match, .text = std::move(text)};
  }

  Clause text_clause(TermMatch match, std::string_view word) {
    Clause clause = term_clause(match, lower_case(word));
    clause.field_set = field_set_;
    const bool is_whole = match == TermMatch::exact || match == TermMatch::stem;
    if (is_whole && !options_.keeps_stop_words && definition_.is_stop_word(clause.text)) {
      return {.kind = Kind::stop_word};
    }
    return clause;
  }

  Clause parse_phrase() {
    const std::string_view text = in_.quoted();
    if (text.empty()) return text_clause(TermMatch::exact, text);
    std::vector<Clause> words;
    for_each_word(text, [&](const std::string& word) {
      count_clause();
      words.push_back(text_clause(TermMatch::exact, word));
    });
    Clause phrase = combined(Kind::all_of, std::move(words));
    phrase.proximity = {.slop = 0, .in_order = true};
    return phrase;
  }

  Clause parse_fuzzy() {
    constexpr unsigned kEditsMax = 3;
    unsigned edits = 0;
    while (edits < kEditsMax && in_.skip("%")) ++edits;
    Clause clause = text_clause(TermMatch::fuzzy, in_.word_or_parameter());
    for (clause.edits = edits; edits > 0; --edits) in_.expect("%");
    return clause;
  }

  // REQUIRES: w' has been read.
  std::string parse_wildcard() {
    std::string_view pattern;
    if (in_.rest().starts_with('$')) {
      pattern = in_.parameter();
    } else {
      pattern = take_until("'");
    }
    in_.expect("'");
    return glob_of_wildcard(pattern);
  }

  // Reads up to the first of these bytes that is not escaped.
  std::string_view take_until(std::string_view ends) {
    const std::string_view rest = in_.rest();
    size_t end = 0;
    while (end < rest.size() && !ends.contains(rest[end])) end += rest[end] == '\\' ? 2 : 1;
    if (end >= rest.size()) in_.fail();
    in_.advance(end);
    return rest.substr(0, end);
  }

  // ---- fields

  FieldId find_field(const std::string& name) const {
    const auto field = definition_.find(name);
    if (!field) in_.fail("Unknown field", name);
    return *field;
  }
  FieldId parse_field_name() {
    in_.expect("@");
    return find_field(in_.field_name());
  }
  FieldId require(FieldId field, FieldType type) const {
    if (definition_.fields[field].type == type) return field;
    in_.fail("Syntax error: expected a " + std::string(kFieldTypeNames[static_cast<size_t>(type)]) +
                 " field",
             definition_.fields[field].name);
  }

  Clause parse_field_clause() {
    std::vector<FieldId> fields{parse_field_name()};
    for (; in_.skip("|"); count_clause()) {
      in_.skip("@");
      fields.push_back(find_field(in_.field_name()));
    }
    if (fields.size() == 1 && !in_.is_at(":")) {
      return parse_comparison(require(fields[0], FieldType::numeric));
    }
    in_.expect(":");
    if (fields.size() == 1 && in_.skip("{")) return parse_tags(require(fields[0], FieldType::tag));
    if (fields.size() == 1 && in_.skip("[")) {
      Clause clause = parse_bracket(fields[0]);
      in_.expect("]");
      return clause;
    }
    for (const FieldId field : fields) require(field, FieldType::text);
    const size_t outer = std::exchange(field_set_, query_.text_fields.size());
    query_.text_fields.push_back(std::move(fields));
    Clause clause = parse_factor();
    field_set_ = outer;
    return clause;
  }

  Clause parse_tag() {
    if (in_.is_at("\"")) return term_clause(TermMatch::exact, without_escapes(in_.quoted()));
    if (in_.skip("w'")) return term_clause(TermMatch::glob, parse_wildcard());
    const bool star_before = in_.skip("*");
    std::string tag;
    if (in_.is_at("$")) {
      tag = in_.parameter();
    } else {
      tag = trimmed(without_escapes(take_until("|}*")));
      if (tag.empty()) in_.fail();
    }
    return term_clause(affix_match(star_before, in_.skip("*"), TermMatch::exact), std::move(tag));
  }

  Clause parse_tags(FieldId field) {
    std::vector<Clause> tags;
    do {
      count_clause();
      Clause& tag = tags.emplace_back(parse_tag());
      tag.field = field;
      if (!definition_.fields[field].case_sensitive) tag.text = lower_case(tag.text);
    } while (in_.skip("|"));
    in_.expect("}");
    return combined(Kind::any_of, std::move(tags));
  }

  // ---- numbers and places

  Clause parse_comparison(FieldId field) {
    Clause clause{.kind = Kind::range, .field = field, .range = {-kInfinity, kInfinity}};
    const bool differs = in_.skip("!=");
    if (differs || in_.skip("==")) {
      clause.range.least = clause.range.most = in_.number();
    } else if (in_.skip(">")) {
      clause.range.least = parse_bound(!in_.skip("="), kInfinity);
    } else {
      in_.expect("<");
      clause.range.most = parse_bound(!in_.skip("="), -kInfinity);
    }
    return differs ? wrapped(Kind::negation, std::move(clause)) : clause;
  }

  double parse_bound(bool is_exclusive, double inwards) {
    const double number = in_.number();
    in_.skip(",");
    return is_exclusive ? std::nextafter(number, inwards) : number;
  }

  Clause parse_bracket(FieldId field) {
    if (in_.skip_keyword("VECTOR_RANGE")) {
      const double radius = in_.number();
      if (radius < 0) throw Refusal("Error parsing vector similarity query: negative radius");
      parse_vector(field).wanted.radius = radius;
      return {.kind = Kind::vector_range, .vector = query_.vectors.size() - 1};
    }
    if (definition_.fields[field].type == FieldType::geo) return parse_area(field);
    Clause clause{.kind = Kind::range, .field = require(field, FieldType::numeric)};
    clause.range.least = parse_bound(in_.skip("("), kInfinity);
    clause.range.most =
        in_.is_at("]") ? clause.range.least : parse_bound(in_.skip("("), -kInfinity);
    return clause;
  }

  Clause parse_area(FieldId field) {
    constexpr std::pair<std::string_view, double> kUnits[] = {
        {"m", 1}, {"km", 1000}, {"mi", 1609.34}, {"ft", 0.3048}};
    Clause clause{.kind = Kind::area, .field = field};
    clause.area.center = {parse_bound(false, 0), parse_bound(false, 0)};
    if (!is_on_map(clause.area.center)) throw Refusal("Invalid GeoFilter lat/lon");
    const double radius = parse_bound(false, 0);
    if (radius <= 0 || std::isinf(radius)) throw Refusal("Invalid GeoFilter radius");
    const std::string name = lower_case(in_.word_or_parameter());
    const auto* const unit = std::ranges::find(kUnits, name, [](auto each) { return each.first; });
    if (unit == std::end(kUnits)) throw Refusal("Invalid GeoFilter unit");
    constexpr double kAroundTheEarthM = 41e6;
    clause.area.half_width_m = clause.area.half_height_m =
        std::min(radius * unit->second, kAroundTheEarthM);
    return clause;
  }

  // ---- vectors

  VectorClause& parse_vector(FieldId field) {
    const VectorOptions& options = definition_.fields[require(field, FieldType::vector)].vector;
    if (query_.vectors.size() == kVectorClausesMax) in_.fail("The query has more than 16 vectors");
    const std::string_view blob = in_.parameter();
    auto components = decode_vector(options, blob);
    if (blob.size() != options.blob_bytes()) {
      throw Refusal("Error parsing vector similarity query: query vector blob size (" +
                    std::to_string(blob.size()) + ") does not match index's expected size (" +
                    std::to_string(options.blob_bytes()) + ").");
    }
    if (!components) throw Refusal("Error parsing vector similarity query: a value is not finite");
    return query_.vectors.emplace_back(field, *std::move(components));
  }

  void parse_knn() {
    in_.expect("[");
    if (!in_.skip_keyword("KNN")) in_.fail();
    const uint64_t count = in_.count();
    VectorClause& knn = parse_vector(parse_field_name());
    knn.wanted.count = count;
    knn.distance_name = "__" + definition_.fields[knn.field].name + "_score";
    query_.is_knn = true;
    while (!in_.skip("]")) {
      if (in_.skip_keyword("AS")) {
        knn.distance_name = in_.word_or_parameter();
      } else if (!parse_vector_option(knn)) {
        in_.fail();
      }
    }
    Clause unused;
    parse_attributes(unused, &knn);
  }

  // Options that tune RediSearch's own algorithms are accepted and have no effect.
  bool parse_vector_option(VectorClause& vector, std::string_view separator = {}) {
    const auto skip_option = [&](std::string_view name) {
      if (!in_.skip_keyword(name)) return false;
      in_.expect(separator);
      return true;
    };
    if (skip_option("EF_RUNTIME")) {
      vector.wanted.ef = in_.count();
    } else if (skip_option("YIELD_DISTANCE_AS")) {
      vector.distance_name = in_.word_or_parameter();
    } else if (skip_option("HYBRID_POLICY")) {
      in_.word_or_parameter();
    } else if (skip_option("BATCH_SIZE") || skip_option("EPSILON") ||
               skip_option("SHARD_K_RATIO")) {
      in_.number();
    } else {
      return false;
    }
    return true;
  }

  // Parses `=> { $name: value; … }` if that follows.
  void parse_attributes(Clause& clause, VectorClause* vector) {
    if (QueryScanner ahead = in_; !ahead.skip("=>") || !ahead.is_at("{")) return;
    in_.expect("=>");
    for (in_.expect("{"); !in_.skip("}"); in_.skip(";")) {
      in_.expect("$");
      if (vector != nullptr && parse_vector_option(*vector, ":")) continue;
      const std::string name = lower_case(in_.word());
      in_.expect(":");
      if (name == "weight") {
        clause.weight = in_.number();
        if (clause.weight < 0 || std::isinf(clause.weight)) in_.fail("Invalid weight");
      } else if (name == "slop") {
        clause.proximity.slop = static_cast<uint32_t>(in_.count());
      } else if (name == "inorder") {
        clause.proximity.in_order = lower_case(in_.word_or_parameter()) == "true";
      } else {
        throw Refusal("Invalid attribute " + excerpt(name));
      }
    }
  }

  QueryScanner in_;
  const Definition& definition_;
  const QueryOptions& options_;
  Query query_;
  size_t field_set_ = 0;  // where words are looked up at this point of the query
  unsigned depth_ = 0;
  size_t clauses_ = 0, term_bytes_ = 0;
};

}  // namespace

std::optional<size_t> Query::find_distance(std::string_view name) const {
  const auto found = std::ranges::find(vectors, name, &VectorClause::distance_name);
  if (found == vectors.end() || name.empty()) return std::nullopt;
  return static_cast<size_t>(found - vectors.begin());
}

Query parse_query(std::string_view text, const Definition& definition,
                  const QueryOptions& options) {
  if (text.size() > kQueryBytesMax) throw Refusal("The query exceeds 1 MiB");
  return QueryParser(text, definition, options).parse();
}

}  // namespace quorate::redis::search
