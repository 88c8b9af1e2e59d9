// A Selection is the part of FT.SEARCH or FT.AGGREGATE that every shard runs: which documents it
// returns, in which order, and with which values.
//
// Errors: Refusal. Thread: a selection is constant once parsed, and any thread may read it.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "search/base/argument_reader.h"
#include "search/query/query.h"

namespace quorate::redis::search {

// The limits of docs/reference/limits.md. Nodes wait for each other for longer than the maximum.
inline constexpr uint64_t kTimeoutDefaultMs = 10'000, kTimeoutMaxMs = 25'000;
inline constexpr size_t kResultsMax = 1'000'000;

// One value of each result.
struct Column {
  enum class Of : uint8_t { value, number, indexed, key, score, distance };

  std::string name;
  Of of = Of::value;
  Source source = {};  // A value or a number is read from here.
  size_t vector = 0;   // For a distance, this is an index into Query::vectors.
  FieldId field = 0;   // An indexed value is the one by which this field sorts.

  bool is_read_from_key() const { return of == Of::value || of == Of::number; }
};

// SORTBY of FT.SEARCH. It has either a field or a vector.
struct Order {
  std::optional<FieldId> field = {};
  size_t vector = 0;
  bool descending = false;
};

struct Selection {
  Query query;
  std::optional<WordSet> keys;  // INKEYS
  std::vector<Column> columns;
  bool all_values = false;   // Results also have all fields of the hash, or the whole document.
  bool json_arrays = false;  // DIALECT 3
  // Without it, the order is by distance in a KNN query, and otherwise by descending score.
  std::optional<Order> order;
  // How many of the first results are needed. Without it all are, in any order.
  std::optional<size_t> wanted;
  uint64_t timeout_ms = kTimeoutDefaultMs;

  // Adds the column for an identifier of RETURN or LOAD, unless that name has one. In an index on
  // JSON, an identifier that is neither a field nor a path gives nothing.
  void add_column(const Definition& definition, std::string_view identifier, std::string_view name);
  // Adds the columns of all named distances.
  void add_distances(const Definition& definition);
};

// What applies to a query that does not say otherwise: the directives, and the index's synonyms.
struct SearchDefaults {
  uint64_t dialect = 2;
  uint64_t timeout_ms = kTimeoutDefaultMs;
  size_t results_max = kResultsMax, expansions_max = kExpansionsMax, prefix_min = 1;
  const Synonyms* synonyms = nullptr;  // They are valid while the query is parsed.
};

// Collects the options that FT.SEARCH and FT.AGGREGATE share.
class SharedOptions {
 public:
  QueryOptions query;

  // This also applies the dialect and the timeout to the selection.
  SharedOptions(const SearchDefaults& defaults, Selection& selection);

  // Consumes one option. Returns false if the next argument is none of these.
  bool parse(ArgumentReader& in);

 private:
  void parse_parameters(ArgumentReader& in);
  void set_dialect(uint64_t dialect);
  void set_timeout(uint64_t timeout_ms);

  Selection& selection_;
};

// Parses the argument of SCORER.
Scorer parse_scorer(ArgumentReader& in);
// Parses the arguments of RETURN or LOAD into pairs of an identifier and a name.
std::vector<std::pair<std::string_view, std::string_view>> parse_identifiers(Args args);

}  // namespace quorate::redis::search
