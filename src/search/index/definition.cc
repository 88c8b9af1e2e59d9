#include "search/index/definition.h"

#include <cmath>
#include <utility>

#include "quorate/protocol/resp/command_text.h"

#include "search/base/argument_reader.h"
#include "search/text/stemmer.h"

namespace quorate::redis::search {
namespace {

VectorOptions parse_vector_options(ArgumentReader& outer) {
  constexpr uint64_t kLinksMax = 256;
  VectorOptions options;
  options.is_vamana = outer.skip("SVS-VAMANA");
  options.has_graph = options.is_vamana || outer.skip("HNSW");
  if (!options.has_graph && !outer.skip("FLAT")) {
    ArgumentReader::fail("vector similarity algorithm", "Unknown argument");
  }
  std::optional<ComponentType> type;
  std::optional<Metric> metric;
  for (ArgumentReader in(outer.list("vector similarity number of parameters")); !in.at_end();) {
    if (in.skip("TYPE")) {
      type = in.skip_name<ComponentType>(kComponentTypeNames);
    } else if (in.skip("DISTANCE_METRIC")) {
      metric = in.skip_name<Metric>(kMetricNames);
    } else if (in.skip("DIM")) {
      options.dimensions = in.count("DIM", 1, kDimensionsMax);
    } else if (in.skip("M")) {
      options.m = in.count("M", 2, kLinksMax);
    } else if (options.is_vamana && in.skip("GRAPH_MAX_DEGREE")) {  // A node has up to 2 * M links.
      options.m = std::max<uint64_t>(2, in.count("GRAPH_MAX_DEGREE", 1, 2 * kLinksMax) / 2);
    } else if (in.skip(options.is_vamana ? "CONSTRUCTION_WINDOW_SIZE" : "EF_CONSTRUCTION")) {
      options.ef_construction = in.count("EF_CONSTRUCTION", 1, kBeamMax);
    } else if (in.skip(options.is_vamana ? "SEARCH_WINDOW_SIZE" : "EF_RUNTIME")) {
      options.ef_runtime = in.count("EF_RUNTIME", 1);
    } else if (in.skip_any({"INITIAL_CAP", "BLOCK_SIZE", "EPSILON"})) {
      in.number("a vector parameter");
    } else if (options.is_vamana && in.skip_any({"COMPRESSION", "TRAINING_THRESHOLD", "REDUCE"})) {
      in.text("a vector parameter");
    } else {
      in.fail_unknown();
    }
  }
  if (!type || !metric || options.dimensions == 0) {
    throw Refusal(
        "Missing mandatory parameter: cannot create a vector index without TYPE, DIM and "
        "DISTANCE_METRIC");
  }
  options.type = *type;
  options.metric = *metric;
  return options;
}

bool parse_field_option(ArgumentReader& in, Field& field) {
  const bool text = field.type == FieldType::text, tag = field.type == FieldType::tag;
  const auto flag = [&](std::string_view option, bool applies, bool& value) {
    return applies && in.skip(option) && (value = true);
  };
  if (text && in.skip("WEIGHT")) {
    field.weight = in.number("WEIGHT");
    if (!std::isfinite(field.weight)) ArgumentReader::fail("WEIGHT", "Expected a finite number");
    return true;
  }
  if (tag && in.skip("SEPARATOR")) {
    const std::string_view separator = in.text("SEPARATOR");
    if (separator.size() != 1) throw Refusal("Tag separator must be a single character");
    field.separator = separator[0];
    return true;
  }
  if (text) in.refuse_any({"PHONETIC"});
  return flag("NOSTEM", text, field.no_stem) || flag("CASESENSITIVE", tag, field.case_sensitive) ||
         flag("WITHSUFFIXTRIE", text || tag, field.suffix_trie) ||
         flag("INDEXEMPTY", text || tag, field.index_empty) ||
         flag("INDEXMISSING", true, field.index_missing) ||
         flag("SORTABLE", field.type != FieldType::vector, field.sortable) ||
         flag("UNF", field.sortable, field.unnormalized) || flag("NOINDEX", true, field.no_index);
}

// A field may have the name of an option, as in `title TEXT weight NUMERIC`. But in `SORTABLE text
// TAG`, the name of a type is that of the next field.
bool is_at_field(Args rest) {
  const auto follows_name = [&](size_t i) {
    ArgumentReader in(rest.subspan(std::min(i, rest.size())));
    return in.skip("AS") || in.skip_name<FieldType>(kFieldTypeNames);
  };
  return follows_name(1) &&
         (!follows_name(2) || ArgumentReader(rest).skip_any({"WEIGHT", "SEPARATOR"}));
}

Field parse_field(ArgumentReader& in, const Definition& definition) {
  Field field;
  field.source = definition.source_of(in.text("SCHEMA"));
  field.name = in.skip("AS") ? in.text("AS") : field.source.identifier;
  if (definition.find(field.name)) {
    throw Refusal("Duplicate field in schema - " + excerpt(field.name));
  }
  const auto type = in.skip_name<FieldType>(kFieldTypeNames);
  if (!type) throw Refusal("Invalid field type for field `" + excerpt(field.name) + "`");
  field.type = *type;
  if (field.type == FieldType::tag && !definition.on_json) field.separator = ',';
  if (field.type == FieldType::vector) field.vector = parse_vector_options(in);
  if (field.type == FieldType::shape && !is_at_field(in.rest()))
    field.surface = in.skip_name<Surface>(kSurfaceNames).value_or(field.surface);
  while (!is_at_field(in.rest()) && parse_field_option(in, field)) {
  }
  return field;
}

void parse_index_option(ArgumentReader& in, Definition& definition) {
  in.refuse_any({"LANGUAGE_FIELD", "PAYLOAD_FIELD", "TEMPORARY"});
  const std::string_view option = in.rest()[0];
  if (in.skip("ON")) {
    definition.on_json = in.skip("JSON");
    if (!definition.on_json && !in.skip("HASH")) throw Refusal("Invalid rule type");
  } else if (in.skip("PREFIX")) {
    const Args prefixes = in.list("PREFIX");
    definition.prefixes.assign(prefixes.begin(), prefixes.end());
  } else if (in.skip("FILTER")) {
    definition.filter = KeyFilter{std::string(in.text("FILTER")), {}, {}};
  } else if (in.skip("LANGUAGE")) {
    definition.language = lower_case(in.text("LANGUAGE"));
    if (!Stemmer::knows(definition.language)) throw Refusal("Invalid language");
  } else if (in.skip("SCORE")) {
    definition.score = in.number("SCORE");
    if (definition.score < 0 || definition.score > 1) throw Refusal("Invalid score");
  } else if (in.skip("SCORE_FIELD")) {
    definition.score_field = Source{std::string(in.text("SCORE_FIELD"))};
  } else if (in.skip("STOPWORDS")) {
    WordSet& words = definition.own_stop_words.emplace();
    for (const std::string_view word : in.list("STOPWORDS")) words.insert(lower_case(word));
  } else if (in.skip_any({"MAXTEXTFIELDS", "NOOFFSETS", "NOHL", "NOFIELDS", "NOFREQS"})) {
    definition.ignored_options.push_back(upper_case(option));
  } else if (in.skip("INDEXALL")) {
    in.text("INDEXALL");
  } else if (!in.skip("SKIPINITIALSCAN")) {
    in.fail_unknown();
  }
}

// REQUIRES: the definition has its schema.
void parse_key_filter(const Definition& definition, KeyFilter& filter) {
  filter.expression = Expression::parse(filter.text, [&](std::string_view name) {
    if (name == "__key" || std::ranges::count(filter.inputs, name, &KeyFilter::Input::name) != 0)
      return;
    if (const auto id = definition.find(name)) {
      const Field& field = definition.fields[*id];
      filter.inputs.push_back({field.name, field.source, field.type == FieldType::numeric});
    } else {
      filter.inputs.push_back({std::string(name), definition.source_of(name)});
    }
  });
}

}  // namespace

Definition Definition::parse(Args args) {
  Definition definition;
  ArgumentReader in(args);
  definition.name = in.text("the index name");
  while (!in.skip("SCHEMA")) {
    if (in.at_end()) throw Refusal("No schema found");
    parse_index_option(in, definition);
  }
  if (definition.prefixes.empty()) definition.prefixes.emplace_back();
  // ON may follow SCORE_FIELD.
  if (auto& source = definition.score_field) source = definition.source_of(source->identifier);
  if (in.at_end()) throw Refusal("Fields arguments are missing");
  while (!in.at_end()) {
    if (definition.fields.size() == kFieldsMax) throw Refusal("Schema is limited to 1024 fields");
    definition.fields.push_back(parse_field(in, definition));
  }
  if (auto& filter = definition.filter) parse_key_filter(definition, *filter);
  std::string encoded;
  append_command(encoded, args);
  definition.id = std::to_string(XXH3_64bits(encoded.data(), encoded.size()));
  return definition;
}

std::optional<FieldId> Definition::find(std::string_view field_name) const {
  const auto found = std::ranges::find(fields, field_name, &Field::name);
  if (found == fields.end()) return std::nullopt;
  return static_cast<FieldId>(found - fields.begin());
}

Source Definition::source_of(std::string_view identifier) const {
  Source source{std::string(identifier)};
  if (!on_json) return source;
  auto path = json::PathSelector::parse(identifier);
  if (!path) throw Refusal("Invalid JSONPath '" + excerpt(identifier) + "': " + path.error());
  source.path = *std::move(path);
  return source;
}

}  // namespace quorate::redis::search
