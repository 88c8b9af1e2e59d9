// A Definition is the parsed form of FT.CREATE: which keys an index covers, and its schema.
//
// Thread: it is constant once parsed, and any thread may read it.
#pragma once

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/protocol/resp/request_parser.h"
#include "quorate/types/json/json_selector.h"

#include "search/aggregate/expression.h"
#include "search/shape/shape.h"
#include "search/text/words.h"
#include "search/vector/vector_format.h"

namespace quorate::redis::search {

inline constexpr size_t kFieldsMax = 1024;

enum class FieldType : uint8_t { text, tag, numeric, geo, vector, shape };
inline constexpr std::array<std::string_view, 6> kFieldTypeNames{"TEXT", "TAG",    "NUMERIC",
                                                                 "GEO",  "VECTOR", "GEOSHAPE"};
// The position of a field in the schema.
using FieldId = uint16_t;

// Where a value is found in a key: the name of a hash field, or a path in a JSON document.
struct Source {
  std::string identifier = {};
  std::optional<json::PathSelector> path = {};
};

struct Field {
  Source source;
  std::string name;  // what queries call it
  FieldType type = FieldType::text;
  double weight = 1;
  std::optional<char> separator;  // divides the value of a TAG field
  bool case_sensitive = false, no_stem = false, suffix_trie = false;
  bool sortable = false, unnormalized = false;
  bool no_index = false, index_empty = false, index_missing = false;
  VectorOptions vector;
  Surface surface = Surface::spherical;

  // Whether a Document has the value by which the field sorts.
  bool has_indexed_value() const { return sortable || (type == FieldType::numeric && !no_index); }
};

// FILTER of FT.CREATE. The index has only the keys for which the expression is true.
struct KeyFilter {
  // A property of the expression: a field of the schema, or else a field of the key.
  struct Input {
    std::string name;
    Source source;
    bool is_numeric = false;
  };

  std::string text;
  Expression expression;
  std::vector<Input> inputs;  // all but `__key`
};

struct Definition {
  // Parses the arguments of FT.CREATE after the command's name. Throws a Refusal.
  static Definition parse(Args args);

  std::string name;
  // A digest of the arguments. Nodes use it to check that they have the same definition.
  std::string id;
  bool on_json = false;
  std::vector<std::string> prefixes;
  std::optional<KeyFilter> filter;
  std::string language = "english";
  double score = 1;
  std::optional<Source> score_field;
  std::optional<WordSet> own_stop_words;
  std::vector<std::string> ignored_options;  // FT.INFO lists them.
  std::vector<Field> fields;

  // Whether the key has one of the prefixes.
  bool covers(std::string_view key) const {
    return std::ranges::any_of(prefixes, [key](const auto& each) { return key.starts_with(each); });
  }
  bool is_stop_word(std::string_view word) const {
    return (own_stop_words ? *own_stop_words : default_stop_words()).contains(word);
  }
  std::optional<FieldId> find(std::string_view field_name) const;
  // Throws a Refusal if the index is on JSON and the identifier is no valid path.
  Source source_of(std::string_view identifier) const;
};

}  // namespace quorate::redis::search
