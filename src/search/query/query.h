// A Query is the syntax tree of the query language of RediSearch, with its parameters substituted
// and its fields resolved. Thread: it is constant once parsed, and any thread may read it.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/types/zset/geohash.h"

#include "search/index/definition.h"
#include "search/index/number_index.h"
#include "search/text/synonyms.h"
#include "search/vector/vector_index.h"

namespace quorate::redis::search {

// The limits of docs/reference/limits.md.
inline constexpr size_t kQueryBytesMax = 1 << 20;
inline constexpr size_t kClausesMax = 65'536;
inline constexpr unsigned kQueryDepthMax = 256;
inline constexpr size_t kPatternBytesMax = 1024;
inline constexpr size_t kVectorClausesMax = 16, kShapeClausesMax = 16;
// How many terms all clauses of a query may select from the dictionaries of one shard.
inline constexpr size_t kExpansionsMax = 1'000'000;

// Dialects 3 and 4 have the grammar of the second.
enum class Dialect : uint8_t { first, second };

// How a clause selects terms from a dictionary.
enum class TermMatch : uint8_t { exact, stem, prefix, suffix, infix, glob, fuzzy, missing };

// The limit on the distance between the words of an intersection.
struct Proximity {
  std::optional<uint32_t> slop = {};  // how many other words may stand between them in all
  bool in_order = false;

  bool applies() const { return slop || in_order; }
};

struct Clause {
  enum class Kind : uint8_t {
    everything,
    stop_word,  // It matches nothing, and an intersection leaves it out.
    all_of,
    any_of,
    negation,
    optional,  // It matches everything, and adds the score of its child.
    terms,
    range,
    area,
    vector_range,
    shape,
  };

  Kind kind = Kind::everything;
  std::vector<Clause> children = {};
  unsigned depth = 0;  // the number of levels below it
  double weight = 1;
  Proximity proximity = {};
  // The field of a clause. A word without one is looked up in Query::text_fields[field_set].
  std::optional<FieldId> field = {};
  size_t field_set = 0;
  TermMatch match = TermMatch::exact;
  std::string text = {};
  std::vector<std::string> synonyms = {};  // Only TermMatch::stem has these.
  unsigned edits = 0;                      // Only TermMatch::fuzzy uses this.
  NumberRange range = {};
  GeoArea area = {};
  Relation relation = Relation::within;
  size_t shape = 0;   // an index into Query::shapes
  size_t vector = 0;  // an index into Query::vectors

  // Whether it looks for words in TEXT fields.
  bool is_text() const { return kind == Kind::terms && !field; }
  bool is_pattern() const {
    return match != TermMatch::exact && match != TermMatch::stem && match != TermMatch::missing;
  }
  // Throws a Refusal if the comparison would take too long. REQUIRES: is_pattern().
  bool fits_pattern(std::string_view term) const;
};

// A KNN or a VECTOR_RANGE.
struct VectorClause {
  FieldId field = 0;
  std::vector<double> components = {};
  VectorIndex::Wanted wanted = {};
  std::string distance_name = {};  // Results have the distance under this name, unless it is empty.
};

// In the order of kScorerNames.
enum class Scorer : uint8_t {
  bm25,
  bm25_normalized,
  bm25_tanh,
  old_bm25,
  tf_idf,
  tf_idf_by_length,
  dismax,
  document_score,
  hamming,
};
inline constexpr std::string_view kScorerNames[] = {"BM25STD", "BM25STD.NORM", "BM25STD.TANH",
                                                    "BM25",    "TFIDF",        "TFIDF.DOCNORM",
                                                    "DISMAX",  "DOCSCORE",     "HAMMING"};

struct Query {
  Scorer scorer = Scorer::bm25;
  double tanh_factor = 4;
  size_t expansions_max = kExpansionsMax;  // for one pattern in one field
  Clause filter;
  std::vector<std::vector<FieldId>> text_fields;
  std::vector<Shape> shapes;
  std::vector<VectorClause> vectors;
  // Whether the last of `vectors` is a KNN, which selects among the matches of the filter.
  bool is_knn = false;

  std::optional<size_t> find_distance(std::string_view name) const;
};

struct QueryOptions {
  std::map<std::string_view, std::string_view, std::less<>> parameters;
  Dialect dialect = Dialect::second;
  Scorer scorer = Scorer::bm25;
  double tanh_factor = 4;
  size_t expansions_max = kExpansionsMax;
  size_t prefix_min = 1;  // the bytes that a prefix, suffix or infix must have
  const Synonyms* synonyms = nullptr;
  bool verbatim = false;  // no stemming and no synonyms
  bool keeps_stop_words = false;
  Proximity proximity;
  std::optional<std::vector<FieldId>> text_fields;  // INFIELDS
};

// ---- These throw a Refusal for input that is malformed or beyond a limit.

// A query that the first dialect cannot express is parsed in the second.
Query parse_query(std::string_view text, const Definition& definition, const QueryOptions& options);
// Joins the children by Kind::all_of or Kind::any_of, without their stop words.
Clause combined(Clause::Kind kind, std::vector<Clause> children);
// Applies Kind::negation or Kind::optional.
Clause wrapped(Clause::Kind kind, Clause child);
// REQUIRES, of both: the field has the right type.
Clause area_clause(FieldId field, Place center, double radius, std::string_view unit);
VectorClause vector_clause(const Definition& definition, FieldId field, std::string_view blob);

}  // namespace quorate::redis::search
