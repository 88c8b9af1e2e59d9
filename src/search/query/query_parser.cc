// The parser of queries. The grammar of dialect 2 is:
//
//   query   = union [ "=>" "[" "KNN" count "@" field "$" name { option } "]" [ attributes ] ]
//   union   = factor { factor } { "|" factor { factor } }
//   factor  = ( "-" | "~" ) factor | primary [ attributes ]
//   primary = "(" union ")" | "*" | words | "ismissing(@" field ")" | "@" field comparison number
//           | "@" field ":" ( "{" tag { "|" tag } "}" | "[" … "]" )
//           | "@" field { "|" field } ":" factor
//
// In dialect 1, `|` binds tighter than an intersection, but less tightly than a run of plain words.
// A field covers a whole union. A `-` covers all that follows up to the next `-`, `~` or phrase,
// and a `~` up to the next `~`.
#include <algorithm>
#include <cmath>
#include <limits>
#include <utility>

#include "search/base/refusal.h"
#include "search/base/value.h"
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

class QueryParser {
 public:
  QueryParser(std::string_view text, const Definition& definition, const QueryOptions& options,
              Dialect dialect)
      : in_(text, options, dialect), definition_(definition), options_(options) {
    std::vector<FieldId>& all = query_.text_fields.emplace_back();
    for (size_t i = 0; i < definition.fields.size(); ++i) {
      if (definition.fields[i].type == FieldType::text) all.push_back(static_cast<FieldId>(i));
    }
    if (options.text_fields) all = *options.text_fields;
  }

  Query parse() {
    query_.scorer = options_.scorer;
    query_.tanh_factor = options_.tanh_factor;
    query_.expansions_max = options_.expansions_max;
    query_.filter =
        is_at_end_of_intersection() ? Clause{.kind = Kind::stop_word} : parse_expression();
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

  bool is_dialect_1() const { return in_.dialect() == Dialect::first; }

  // In these functions `first` is the first factor, if the caller has parsed that already.
  Clause parse_expression(std::optional<Clause> first = {}) {
    if (is_dialect_1()) return parse_unions_until({}, std::move(first));
    std::vector<Clause> alternatives;
    do {
      std::vector<Clause> factors;
      do {
        factors.push_back(first ? *std::exchange(first, std::nullopt) : parse_factor());
      } while (!is_at_end_of_intersection());
      alternatives.push_back(intersection_of(std::move(factors)));
    } while (in_.skip("|"));
    return combined(Kind::any_of, std::move(alternatives));
  }

  // Parses an intersection of dialect 1, which ends before any of these operators.
  Clause parse_unions_until(std::string_view operators, std::optional<Clause> first = {}) {
    std::vector<Clause> unions;
    do {
      unions.push_back(parse_union_of_factors(std::exchange(first, std::nullopt)));
    } while (!is_at_end_of_intersection() && !operators.contains(in_.rest()[0]));
    return intersection_of(std::move(unions));
  }

  Clause parse_union_of_factors(std::optional<Clause> first = {}) {
    std::vector<Clause> alternatives;
    do {
      alternatives.push_back(first ? *std::exchange(first, std::nullopt) : parse_factor());
      in_.skip_separators();
    } while (in_.skip("|"));
    return combined(Kind::any_of, std::move(alternatives));
  }

  Clause intersection_of(std::vector<Clause> clauses) const {
    Clause all = combined(Kind::all_of, std::move(clauses));
    if (!all.proximity.applies()) all.proximity = options_.proximity;
    return all;
  }

  Clause parse_factor() {
    if (++depth_ > kQueryDepthMax) in_.fail("The query is nested more than 256 levels deep");
    count_clause();
    in_.skip_separators();
    Clause clause;
    if (in_.skip("-")) {
      clause =
          wrapped(Kind::negation, is_dialect_1() ? parse_unions_until("-~\"") : parse_factor());
    } else if (in_.skip("~")) {
      clause = wrapped(Kind::optional, is_dialect_1() ? parse_unions_until("~") : parse_factor());
    } else {
      clause = with_attributes(parse_primary());
    }
    --depth_;
    return clause;
  }

  Clause with_attributes(Clause clause) {
    const bool is_vector = clause.kind == Kind::vector_range;
    parse_attributes(clause, is_vector ? &query_.vectors[clause.vector] : nullptr);
    return clause;
  }

  // A run of opening parentheses needs no recursion, so a chain may have any length.
  Clause parse_group() {
    size_t open = 0;
    for (; in_.skip("("); ++open) count_clause(open == 0 ? 0 : 1);
    std::optional<Clause> inner;
    for (; open > 0; --open) {
      if (inner) inner = with_attributes(*std::move(inner));
      inner = parse_expression(std::move(inner));
      in_.expect(")");
    }
    return std::move(inner).value();
  }

  void count_clause(size_t clauses = 1) {
    clauses_ += clauses;
    if (clauses_ > kClausesMax) in_.fail("The query has more than 65536 clauses");
  }

  Clause parse_primary() {
    if (in_.is_at("(")) return parse_group();
    if (in_.skip("ismissing(")) {
      in_.require_dialect_2();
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
    if (star_before && !in_.is_at_word() && !in_.rest().starts_with('$')) {
      if (depth_ > 1 || clauses_ > 1 || !trimmed(in_.rest()).empty()) in_.require_dialect_2();
      return {.kind = Kind::everything};
    }
    const std::string word = in_.word_or_parameter();
    const bool star_after = in_.rest().starts_with('*') && in_.skip("*");
    Clause clause = text_clause(affix_match(star_before, star_after, whole_match()), word);
    const bool is_plain = !star_before && !star_after && clause.kind == Kind::terms;
    return is_plain && is_dialect_1() ? parse_run_of_words(std::move(clause)) : clause;
  }

  // ---- words

  TermMatch whole_match() const { return options_.verbatim ? TermMatch::exact : TermMatch::stem; }

  // The run ends before a stop word or a pattern. Only its first two words may be numbers.
  Clause parse_run_of_words(Clause first) {
    std::vector<Clause> words;
    words.push_back(std::move(first));
    for (in_.skip_separators(); in_.is_at_word(); in_.skip_separators()) {
      std::string_view rest = in_.rest();
      if (rest.starts_with("w'")) break;
      const std::string word = take_word(rest);
      Clause clause = text_clause(whole_match(), word);
      if (clause.kind == Kind::stop_word || rest.starts_with('*')) break;
      if (words.size() > 1 && parse_number(word)) break;
      in_.advance(in_.rest().size() - rest.size());
      count_clause();
      words.push_back(std::move(clause));
    }
    return intersection_of(std::move(words));
  }

  // A parameter or a synonym may be used many times.
  void count_term(std::string_view text) {
    term_bytes_ += text.size();
    if (term_bytes_ > kQueryBytesMax) in_.fail("The terms of the query exceed 1 MiB");
  }

  Clause term_clause(TermMatch match, std::string text) {
    const bool is_pattern = match != TermMatch::exact && match != TermMatch::stem;
    if (is_pattern && text.size() > kPatternBytesMax) in_.fail("A pattern exceeds 1024 bytes");
    const bool is_affix = is_pattern && match != TermMatch::glob && match != TermMatch::fuzzy;
    if (is_affix && options_.prefix_min > 1 && text.size() < options_.prefix_min)
      in_.fail("A pattern is shorter than MINPREFIX");
    count_term(text);
    return {.kind = Kind::terms, .match = match, .text = std::move(text)};
  }

  Clause text_clause(TermMatch match, std::string_view word) {
    Clause clause = term_clause(match, lower_case(word));
    clause.field_set = field_set_;
    const bool is_whole = match == TermMatch::exact || match == TermMatch::stem;
    if (is_whole && !options_.keeps_stop_words && definition_.is_stop_word(clause.text)) {
      return {.kind = Kind::stop_word};
    }
    if (match != TermMatch::stem || options_.synonyms == nullptr) return clause;
    options_.synonyms->visit(clause.text, [&](const std::string& synonym) {
      count_clause();
      count_term(synonym);
      clause.synonyms.push_back(synonym);
    });
    return clause;
  }

  Clause parse_phrase() {
    const std::string_view text = in_.quoted();
    if (text.empty()) {
      in_.require_dialect_2();
      return text_clause(TermMatch::exact, text);
    }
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
    in_.require_dialect_2();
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
    if (is_dialect_1() && field_set_ != 0) {  // The words must be in the fields of both.
      const std::vector<FieldId>& enclosing = query_.text_fields[field_set_];
      std::erase_if(fields, [&](FieldId id) { return std::ranges::count(enclosing, id) == 0; });
    }
    const size_t outer = std::exchange(field_set_, query_.text_fields.size());
    query_.text_fields.push_back(std::move(fields));
    Clause clause = is_dialect_1() ? parse_union_of_factors() : parse_factor();
    field_set_ = outer;
    return clause;
  }

  Clause parse_tag() {
    if (in_.skip("w'")) return term_clause(TermMatch::glob, parse_wildcard());
    const bool star_before = in_.skip("*");
    std::string tag;
    if (in_.is_at("$")) {
      tag = in_.parameter();
    } else if (in_.is_at("\"")) {
      in_.require_dialect_2();
      tag = without_escapes(in_.quoted());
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
    in_.require_dialect_2();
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
    if (definition_.fields[field].type == FieldType::shape) return parse_shape(field);
    Clause clause{.kind = Kind::range, .field = require(field, FieldType::numeric)};
    clause.range.least = parse_bound(in_.skip("("), kInfinity);
    if (in_.is_at("]")) in_.require_dialect_2();
    clause.range.most =
        in_.is_at("]") ? clause.range.least : parse_bound(in_.skip("("), -kInfinity);
    return clause;
  }

  Clause parse_area(FieldId field) {
    const Place center{parse_bound(false, 0), parse_bound(false, 0)};
    const double radius = parse_bound(false, 0);
    return area_clause(field, center, radius, in_.name_or_parameter());
  }

  Clause parse_shape(FieldId field) {
    in_.require_dialect_2();
    size_t relation = 0;
    while (!in_.skip_keyword(kRelationNames[relation])) {
      if (++relation == kRelationNames.size()) in_.fail();
    }
    if (query_.shapes.size() == kShapeClausesMax) in_.fail("The query has more than 16 shapes");
    query_.shapes.push_back(Shape::parse(in_.parameter(), definition_.fields[field].surface));
    return {.kind = Kind::shape,
            .field = field,
            .relation = static_cast<Relation>(relation),
            .shape = query_.shapes.size() - 1};
  }

  // ---- vectors

  VectorClause& parse_vector(FieldId field) {
    require(field, FieldType::vector);
    if (query_.vectors.size() == kVectorClausesMax) in_.fail("The query has more than 16 vectors");
    return query_.vectors.emplace_back(vector_clause(definition_, field, in_.parameter()));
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
        knn.distance_name = in_.name_or_parameter();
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
    if (skip_option("EF_RUNTIME") || skip_option("SEARCH_WINDOW_SIZE")) {
      vector.wanted.ef = in_.count();
    } else if (skip_option("YIELD_DISTANCE_AS")) {
      vector.distance_name = in_.name_or_parameter();
    } else if (skip_option("HYBRID_POLICY") || skip_option("USE_SEARCH_HISTORY")) {
      in_.name_or_parameter();
    } else if (skip_option("BATCH_SIZE") || skip_option("EPSILON") ||
               skip_option("SHARD_K_RATIO") || skip_option("SEARCH_BUFFER_CAPACITY")) {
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
      const std::string name = lower_case(in_.name());
      in_.expect(":");
      if (name == "weight") {
        clause.weight = in_.number();
        if (clause.weight < 0 || std::isinf(clause.weight)) in_.fail("Invalid weight");
      } else if (name == "slop") {
        clause.proximity.slop = static_cast<uint32_t>(in_.count());
      } else if (name == "inorder") {
        clause.proximity.in_order = lower_case(in_.name_or_parameter()) == "true";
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

// Dialect 1 cannot parse such a query, and finding that out would cost an exception. If a quote or
// a brace follows, the arrow may be part of a phrase or a tag.
bool ends_with_vector_clause(std::string_view text) {
  const size_t arrow = text.rfind("=>[KNN ");
  return arrow != std::string_view::npos && text.ends_with(']') &&
         text.find_first_of("\"'}", arrow) == std::string_view::npos;
}

}  // namespace

Query parse_query(std::string_view text, const Definition& definition,
                  const QueryOptions& options) {
  if (text.size() > kQueryBytesMax) throw Refusal("The query exceeds 1 MiB");
  if (options.dialect != Dialect::second && !ends_with_vector_clause(text)) {
    try {
      return QueryParser(text, definition, options, options.dialect).parse();
    } catch (const Refusal&) {
      return QueryParser(text, definition, options, Dialect::second).parse();
    }
  }
  return QueryParser(text, definition, options, Dialect::second).parse();
}

}  // namespace quorate::redis::search
