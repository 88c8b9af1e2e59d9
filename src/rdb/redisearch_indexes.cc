// Reads the module data "ft_index0". Source: spec.c, rules.c and vector_index.c of RediSearch.
//
//   data  = count, index …
//   index = name, flags, count, field …, rule, [stop words], [synonyms], timeout, count, alias …
//   field = name, [path], type, options, position among the sortable fields, parameters of the type
//   rule  = key type, count, prefix …, [filter], [language field], [score field], [payload field],
//           score, language, INDEXALL
#include <algorithm>
#include <fmt/format.h>
#include <iterator>
#include <map>

#include "quorate/protocol/table/index_texts.h"

#include "rdb/saved_indexes.h"

namespace quorate::redis {
namespace {

class RediSearchIndex {
 public:
  static constexpr unsigned kOldestVersion = 22;  // RediSearch 2.8

  RediSearchIndex(ModuleData& data, unsigned version) : data_(data), version_(version) {}

  // Returns the commands that create the next index, its aliases and its synonyms.
  std::vector<CommandWords> read() {
    constexpr uint64_t kHasStopWords = 0x8, kHasSynonyms = 0x100, kTemporary = 0x200;
    const std::string name = text();
    const uint64_t flags = data_.number();
    repeat([this] { read_field(); });
    CommandWords creation{std::string(kCreateIndex), name};
    read_rule(creation);
    if ((flags & kHasStopWords) != 0) append_list(creation, "STOPWORDS", texts());
    std::map<std::string, CommandWords> synonyms;
    if ((flags & kHasSynonyms) != 0) synonyms = read_synonyms();
    const uint64_t timeout_s = data_.number() / 1000;
    if ((flags & kTemporary) != 0) {
      creation.insert(creation.end(), {"TEMPORARY", std::to_string(timeout_s)});
    }
    creation.insert(creation.end(), schema_.begin(), schema_.end());
    std::vector<CommandWords> commands{std::move(creation)};
    // Each of these commands repeats the name, so a very long one must not be multiplied.
    constexpr size_t kNameBytesMax = 512;
    if (name.size() > kNameBytesMax) data_.reject();
    repeat([&] { commands.push_back({std::string(kSetAlias), text(), name}); });
    for (const auto& [group, words] : synonyms) {
      if (!data_.ok()) break;
      CommandWords& update =
          commands.emplace_back(CommandWords{std::string(kAddSynonyms), name, group});
      update.insert(update.end(), words.begin(), words.end());
    }
    return commands;
  }

 private:
  static constexpr unsigned kIndexAllSince = 24, kNoCapacitySince = 25;

  template <class Read>
  void repeat(Read read_one) {
    for (uint64_t left = data_.number(); left > 0 && data_.ok(); --left) read_one();
  }

  // Most strings are saved with their terminator.
  std::string text() {
    std::string saved = data_.string();
    if (saved.ends_with('\0')) saved.pop_back();
    return saved;
  }

  CommandWords texts() {
    CommandWords all;
    repeat([&] { all.push_back(text()); });
    return all;
  }

  // Returns the words of each group. A word is repeated for each, so it must not be very long.
  std::map<std::string, CommandWords> read_synonyms() {
    constexpr size_t kWordBytesMax = 512;
    std::map<std::string, CommandWords> groups;
    repeat([&] {
      const std::string word = text();
      if (word.size() > kWordBytesMax) data_.reject();
      repeat([&] { groups[text()].push_back(word); });
    });
    return groups;
  }

  void add(std::initializer_list<std::string> words) { schema_.insert(schema_.end(), words); }

  void read_field() {
    constexpr std::pair<uint64_t, const char*> kOptions[] = {
        {0x2, "NOSTEM"},         {0x8, "PHONETIC"}, {0x40, "WITHSUFFIXTRIE"}, {0x100, "INDEXEMPTY"},
        {0x200, "INDEXMISSING"}, {0x1, "SORTABLE"}, {0x1 | 0x20, "UNF"},      {0x4, "NOINDEX"}};
    const std::string name = text();
    add({data_.number() != 0 ? text() : name, "AS", name});
    const uint64_t type = data_.number(), options = data_.number();
    data_.skip();
    read_parameters(type);
    for (const auto& [bits, option] : kOptions) {
      if ((options & bits) == bits) add({option});
    }
    // The remaining numbers tune the index, and each version has others. A string follows them.
    while (data_.is_at_number()) data_.skip();
  }

  void read_parameters(uint64_t type) {
    constexpr uint64_t kText = 1, kNumeric = 2, kGeo = 4, kTag = 8, kVector = 16, kShape = 32;
    constexpr uint64_t kCaseSensitive = 0x1;
    switch (type) {
      case kText:
        data_.skip();  // the number of the field
        return add({"TEXT", "WEIGHT", fmt::to_string(data_.real())});
      case kNumeric:
        return add({"NUMERIC"});
      case kGeo:
        return add({"GEO"});
      case kTag:
        add({"TAG"});
        if ((data_.number() & kCaseSensitive) != 0) add({"CASESENSITIVE"});
        if (const std::string separator = text(); !separator.empty()) add({"SEPARATOR", separator});
        return;
      case kVector:
        add({"VECTOR"});
        return read_vector_parameters();
      case kShape:
        return add(
            {"GEOSHAPE", data_.is_at_number() && data_.number() != 0 ? "SPHERICAL" : "FLAT"});
      default:
        return data_.reject();
    }
  }

  void read_vector_parameters() {
    constexpr std::string_view kAlgorithms[] = {"FLAT", "HNSW", "TIERED", "SVS-VAMANA"};
    constexpr std::string_view kTypes[] = {"FLOAT32", "FLOAT64", "BFLOAT16",
                                           "FLOAT16", "INT8",    "UINT8"};
    constexpr std::string_view kMetrics[] = {"L2", "IP", "COSINE"};
    data_.skip();  // the size of a vector
    std::string algorithm = data_.name_of(data_.number(), kAlgorithms);
    if (algorithm == "TIERED") {
      algorithm = data_.name_of(data_.number(), kAlgorithms);
      data_.skip();  // a threshold of the background work
    }
    CommandWords parameters{"TYPE", data_.name_of(data_.number(), kTypes)};
    parameters.insert(parameters.end(), {"DIM", std::to_string(data_.number())});
    parameters.insert(parameters.end(),
                      {"DISTANCE_METRIC", data_.name_of(data_.number(), kMetrics)});
    if (algorithm == "HNSW") {
      data_.skip();  // whether the path may select several vectors
      if (version_ < kNoCapacitySince) data_.skip();
      for (const char* const name : {"M", "EF_CONSTRUCTION", "EF_RUNTIME"}) {
        parameters.insert(parameters.end(), {name, std::to_string(data_.number())});
      }
    }
    append_list(schema_, algorithm, parameters);
  }

  void read_rule(CommandWords& creation) {
    constexpr std::string_view kLanguages[] = {
        "english",   "arabic",     "basque",     "catalan", "chinese",    "danish",
        "dutch",     "finnish",    "french",     "german",  "greek",      "hindi",
        "hungarian", "italian",    "indonesian", "irish",   "lithuanian", "nepali",
        "norwegian", "portuguese", "romanian",   "russian", "spanish",    "swedish",
        "tamil",     "turkish",    "armenian",   "serbian", "yiddish"};
    // An index that RediSearch 2.0 has created has the default names of these fields.
    constexpr std::pair<const char*, std::string_view> kOptional[] = {
        {"FILTER", ""},
        {"LANGUAGE_FIELD", "__language"},
        {"SCORE_FIELD", "__score"},
        {"PAYLOAD_FIELD", "__payload"}};
    creation.insert(creation.end(), {"ON", text()});
    append_list(creation, "PREFIX", texts());
    for (const auto& [option, by_default] : kOptional) {
      if (data_.number() == 0) continue;
      const std::string value = text();
      if (value != by_default) creation.insert(creation.end(), {option, value});
    }
    creation.insert(creation.end(), {"SCORE", fmt::to_string(data_.real())});
    creation.insert(creation.end(), {"LANGUAGE", data_.name_of(data_.number(), kLanguages)});
    if (version_ >= kIndexAllSince) data_.skip();
  }

  ModuleData& data_;
  const unsigned version_;
  CommandWords schema_{"SCHEMA"};
};

}  // namespace

// A newer version is accepted if all its fields have the expected kinds. Otherwise no definition is
// trusted, because it is unknown where the formats begin to differ.
void read_redisearch_indexes(ModuleData& data, unsigned version, SavedIndexes& indexes) {
  const uint64_t count = data.number();
  if (count != 0 && version < RediSearchIndex::kOldestVersion) data.reject();
  std::vector<CommandWords> commands;
  for (uint64_t i = 0; i < count && data.ok(); ++i) {
    std::ranges::move(RediSearchIndex(data, version).read(), std::back_inserter(commands));
  }
  if (data.ok() && data.at_end()) {
    std::ranges::move(commands, std::back_inserter(indexes.commands));
  } else {
    indexes.unreadable += std::clamp<uint64_t>(count, 1, UINT32_MAX);
  }
}

}  // namespace quorate::redis
