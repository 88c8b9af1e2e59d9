#include "search/query/selection.h"

#include <algorithm>

#include "search/text/stemmer.h"

namespace quorate::redis::search {

void Selection::add_column(const Definition& definition, std::string_view identifier,
                           std::string_view name) {
  if (std::ranges::contains(columns, name, &Column::name)) return;
  constexpr size_t kColumnsMax = 4096, kColumnNameBytesMax = 4096;
  if (columns.size() == kColumnsMax) throw Refusal("ERR more than 4096 fields are loaded");
  if (name.size() > kColumnNameBytesMax) throw Refusal("ERR the name of a field exceeds 4 KiB");
  Column column{std::string(name)};
  if (const auto vector = query.find_distance(identifier)) {
    column.of = Column::Of::distance;
    column.vector = *vector;
  } else if (const auto field = definition.find(identifier)) {
    column.source = definition.fields[*field].source;
    // FT.AGGREGATE computes with numbers, whereas FT.SEARCH returns their text as it is stored.
    if (!wanted && definition.fields[*field].type == FieldType::numeric)
      column.of = Column::Of::number;
  } else if (identifier == "__key" || identifier == "__score") {
    column.of = identifier == "__key" ? Column::Of::key : Column::Of::score;
  } else if (definition.on_json && !identifier.starts_with('$')) {
    return;
  } else {
    column.source = definition.source_of(identifier);
  }
  columns.push_back(std::move(column));
}

void Selection::add_distances(const Definition& definition) {
  for (const VectorClause& vector : query.vectors) {
    const std::string& name = vector.distance_name;
    if (!name.empty()) add_column(definition, name, name);
  }
}

SharedOptions::SharedOptions(const SearchDefaults& defaults, Selection& selection)
    : selection_(selection) {
  set_dialect(defaults.dialect);
  set_timeout(defaults.timeout_ms);
  query.expansions_max = defaults.expansions_max;
  query.prefix_min = defaults.prefix_min;
  query.synonyms = defaults.synonyms;
}

void SharedOptions::set_timeout(uint64_t timeout_ms) {
  selection_.timeout_ms = timeout_ms == 0 ? kTimeoutMaxMs : std::min(timeout_ms, kTimeoutMaxMs);
}

void SharedOptions::parse_parameters(ArgumentReader& in) {
  const Args pairs = in.list("PARAMS", kClausesMax);
  if (pairs.size() % 2 != 0) throw Refusal("Parameters must be specified in PARAM VALUE pairs");
  for (size_t i = 0; i < pairs.size(); i += 2) {
    if (!query.parameters.emplace(pairs[i], pairs[i + 1]).second) {
      throw Refusal("Duplicate parameter `" + excerpt(pairs[i]) + "`");
    }
  }
}

void SharedOptions::set_dialect(uint64_t dialect) {
  query.dialect = dialect == 1 ? Dialect::first : Dialect::second;
  selection_.json_arrays = dialect >= 3;
}

bool SharedOptions::parse(ArgumentReader& in) {
  if (in.skip("PARAMS")) {
    parse_parameters(in);
  } else if (in.skip("DIALECT")) {
    set_dialect(in.count("DIALECT", 1, 4));
  } else if (in.skip("TIMEOUT")) {
    set_timeout(in.count("TIMEOUT"));
  } else if (in.skip("VERBATIM")) {
    query.verbatim = true;
  } else if (in.skip("NOSTOPWORDS")) {
    query.keeps_stop_words = true;
  } else if (in.skip("SLOP")) {
    if (!in.skip("-1"))
      query.proximity.slop = static_cast<uint32_t>(in.count("SLOP", 0, INT32_MAX));
  } else if (in.skip("INORDER")) {
    query.proximity.in_order = true;
  } else if (in.skip("LANGUAGE")) {
    if (!Stemmer::knows(lower_case(in.text("LANGUAGE")))) throw Refusal("No such language");
  } else if (in.skip("SCORER")) {
    query.scorer = parse_scorer(in);
  } else if (in.skip("BM25STD_TANH_FACTOR")) {
    query.tanh_factor = static_cast<double>(in.count("BM25STD_TANH_FACTOR", 1, 10'000));
  } else {
    return false;
  }
  return true;
}

Scorer parse_scorer(ArgumentReader& in) {
  if (const auto scorer = in.skip_name<Scorer>(kScorerNames)) return *scorer;
  refuse_unsupported("SCORER " + excerpt(in.text("SCORER")));
}

std::vector<std::pair<std::string_view, std::string_view>> parse_identifiers(Args args) {
  std::vector<std::pair<std::string_view, std::string_view>> named;
  for (ArgumentReader in(args); !in.at_end();) {
    const std::string_view identifier = in.text("a field");
    named.emplace_back(identifier, in.skip("AS") ? in.text("AS") : identifier);
  }
  return named;
}

}  // namespace quorate::redis::search
