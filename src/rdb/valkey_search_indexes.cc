// Reads the module data "Vk-Search", whose strings are protocol buffers. Source: rdb_section.proto
// and index_schema.proto of valkey-search, which define the field numbers.
//
//   data       = version of the module, count, (section, supplement …) …
//   supplement = header, chunk …, an empty chunk
//
// The supplements have the contents of an index, which Quorate derives from the keys instead.
#include <algorithm>
#include <bit>
#include <fmt/format.h>
#include <map>

#include "quorate/object/codec.h"
#include "quorate/protocol/table/index_texts.h"

#include "rdb/saved_indexes.h"

namespace quorate::redis {
namespace {

// The fields of one message, as views of its bytes. An absent field is zero or empty. A malformed
// message makes `data` fail.
class ProtoMessage {
 public:
  ProtoMessage(std::string_view bytes, ModuleData& data) : data_(data) {
    constexpr uint64_t kVarint = 0, kFixed64 = 1, kSized = 2, kFixed32 = 5;
    object::ByteReader in(bytes);
    while (in.remaining() != 0) {
      const uint64_t tag = in.varint(), field = tag >> 3, wire_type = tag & 7;
      if (wire_type == kSized) {
        strings_[field].push_back(in.sized());
      } else if (wire_type == kVarint) {
        numbers_[field] = in.varint();
      } else if (wire_type == kFixed64 || wire_type == kFixed32) {
        numbers_[field] = little_endian(in.raw(wire_type == kFixed64 ? 8 : 4));
      } else {
        in.reject();
      }
    }
    if (!in.ok()) data.reject();
  }

  bool has(uint64_t field) const { return numbers_.contains(field) || strings_.contains(field); }
  uint64_t number(uint64_t field) const {
    return numbers_.contains(field) ? numbers_.at(field) : 0;
  }
  std::string decimal(uint64_t field) const { return std::to_string(number(field)); }
  std::string name(uint64_t field, std::span<const std::string_view> names) const {
    return data_.name_of(number(field), names);
  }
  std::string text(uint64_t field) const { return std::string(bytes_of(field)); }
  CommandWords texts(uint64_t field) const {
    if (!strings_.contains(field)) return {};
    return {strings_.at(field).begin(), strings_.at(field).end()};
  }
  ProtoMessage message(uint64_t field) const { return {bytes_of(field), data_}; }

 private:
  std::string_view bytes_of(uint64_t field) const {
    return strings_.contains(field) ? strings_.at(field).back() : std::string_view();
  }

  ModuleData& data_;
  std::map<uint64_t, uint64_t> numbers_;
  std::map<uint64_t, std::vector<std::string_view>> strings_;
};

void append_valkey_vector(CommandWords& words, const ProtoMessage& vector) {
  constexpr uint64_t kDimensions = 1, kMetric = 3, kType = 4, kHnsw = 6, kFlat = 7;
  constexpr uint64_t kM = 1, kEfConstruction = 2, kEfRuntime = 3;
  constexpr std::string_view kTypes[] = {"", "FLOAT32", "FLOAT16", "BFLOAT16"};
  constexpr std::string_view kMetrics[] = {"", "L2", "IP", "COSINE"};
  CommandWords parameters{"TYPE",
                          vector.name(kType, kTypes),
                          "DIM",
                          vector.decimal(kDimensions),
                          "DISTANCE_METRIC",
                          vector.name(kMetric, kMetrics)};
  words.emplace_back("VECTOR");
  if (!vector.has(kHnsw)) {
    return append_list(words, vector.has(kFlat) ? "FLAT" : "SVS-VAMANA", parameters);
  }
  const ProtoMessage graph = vector.message(kHnsw);
  parameters.insert(parameters.end(),
                    {"M", graph.decimal(kM), "EF_CONSTRUCTION", graph.decimal(kEfConstruction),
                     "EF_RUNTIME", graph.decimal(kEfRuntime)});
  append_list(words, "HNSW", parameters);
}

void append_valkey_attribute(CommandWords& words, const ProtoMessage& attribute) {
  constexpr uint64_t kAlias = 1, kIdentifier = 2, kIndex = 3, kSortable = 4, kUnnormalized = 5;
  constexpr uint64_t kVector = 1, kNumeric = 2, kTag = 3, kText = 4;
  words.insert(words.end(), {attribute.text(kIdentifier), "AS", attribute.text(kAlias)});
  const ProtoMessage index = attribute.message(kIndex);
  if (index.has(kVector)) return append_valkey_vector(words, index.message(kVector));
  if (index.has(kTag)) {
    constexpr uint64_t kSeparator = 1, kCaseSensitive = 2;
    const ProtoMessage tag = index.message(kTag);
    words.emplace_back("TAG");
    if (tag.has(kSeparator)) words.insert(words.end(), {"SEPARATOR", tag.text(kSeparator)});
    if (tag.number(kCaseSensitive) != 0) words.emplace_back("CASESENSITIVE");
  } else if (index.has(kText)) {
    constexpr uint64_t kSuffixTrie = 1, kNoStem = 2, kWeight = 3;
    const ProtoMessage text = index.message(kText);
    const double weight = text.has(kWeight) ? std::bit_cast<double>(text.number(kWeight)) : 1;
    words.insert(words.end(), {"TEXT", "WEIGHT", fmt::to_string(weight)});
    if (text.number(kNoStem) != 0) words.emplace_back("NOSTEM");
    if (text.number(kSuffixTrie) != 0) words.emplace_back("WITHSUFFIXTRIE");
  } else {
    words.emplace_back(index.has(kNumeric) ? "NUMERIC" : "UNKNOWN");
  }
  if (attribute.number(kSortable) == 0) return;
  words.emplace_back("SORTABLE");
  if (attribute.number(kUnnormalized) != 0) words.emplace_back("UNF");
}

void add_valkey_index(const ProtoMessage& schema, ModuleData& data, SavedIndexes& indexes) {
  constexpr uint64_t kName = 1, kPrefixes = 2, kKeyType = 3, kLanguage = 4, kScore = 5,
                     kAttributes = 6, kDb = 8;
  constexpr uint64_t kStopWords = 11, kScoreField = 14, kFilter = 15;
  constexpr std::string_view kKeyTypes[] = {"HASH", "HASH", "JSON"};
  constexpr std::string_view kLanguages[] = {
      "english", "english", "french",  "german", "spanish",    "italian", "portuguese",
      "russian", "swedish", "turkish", "dutch",  "indonesian", "arabic"};
  CommandWords words{std::string(kCreateIndex), schema.text(kName)};
  words.insert(words.end(), {"ON", schema.name(kKeyType, kKeyTypes), "LANGUAGE",
                             schema.name(kLanguage, kLanguages)});
  append_list(words, "PREFIX", schema.texts(kPrefixes));
  append_list(words, "STOPWORDS", schema.texts(kStopWords));
  if (schema.has(kScore)) {
    const auto score = std::bit_cast<float>(static_cast<uint32_t>(schema.number(kScore)));
    words.insert(words.end(), {"SCORE", fmt::to_string(score)});
  }
  if (schema.has(kScoreField)) words.insert(words.end(), {"SCORE_FIELD", schema.text(kScoreField)});
  if (schema.has(kFilter)) words.insert(words.end(), {"FILTER", schema.text(kFilter)});
  words.emplace_back("SCHEMA");
  for (const std::string& attribute : schema.texts(kAttributes)) {
    append_valkey_attribute(words, ProtoMessage(attribute, data));
  }
  if (!data.ok()) return;
  if (schema.number(kDb) == 0) return indexes.commands.push_back(std::move(words));
  ++indexes.unreadable;
}

}  // namespace

void read_valkey_search_indexes(ModuleData& data, unsigned version, SavedIndexes& indexes) {
  constexpr uint64_t kSupplements = 2, kSchema = 3;
  if (version != 1) data.reject();
  data.skip();
  uint64_t sections = data.number();
  while (sections != 0 && data.ok()) {
    const std::string bytes = data.string();
    const ProtoMessage section(bytes, data);
    for (uint64_t left = section.number(kSupplements); left > 0 && data.ok(); --left) {
      data.skip();
      data.skip_chunks();
    }
    if (section.has(kSchema)) add_valkey_index(section.message(kSchema), data, indexes);
    if (data.ok()) --sections;
  }
  if (!data.ok()) indexes.unreadable += std::clamp<uint64_t>(sections, 1, UINT32_MAX);
}

}  // namespace quorate::redis
