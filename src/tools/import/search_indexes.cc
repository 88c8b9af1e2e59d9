#include "tools/import/search_indexes.h"

#include <algorithm>
#include <array>
#include <cerrno>
#include <map>
#include <set>
#include <string_view>
#include <utility>

#include "quorate/protocol/resp/reply_reader.h"
#include "quorate/psync/remote/reply_parts.h"

namespace quorate::redis {
namespace {

std::string word_in_reply(std::string_view reply) {
  const auto number = integer_in_reply(reply);
  return number ? std::to_string(*number) : std::string(text_in_reply(reply));
}

void append_words(IndexCreation& words, std::string_view array) {
  for (const auto element : elements_in_reply(array)) words.push_back(word_in_reply(element));
}

void append_counted(IndexCreation& words, const char* option, std::string_view array) {
  if (!is_array(array)) return;
  words.insert(words.end(), {option, std::to_string(elements_in_reply(array).size())});
  append_words(words, array);
}

// valkey-search nests the options of a vector, has other names for some, gives its flags a value,
// and adds statistics. This returns the words as RediSearch has them.
void append_attribute_words(IndexCreation& words, std::string_view array) {
  using Names = std::pair<std::string_view, std::string_view>;
  constexpr std::array<std::string_view, 3> kStatistics{"user_indexed_memory", "size", "capacity"};
  constexpr std::array<Names, 2> kOptions{{{"dimensions", "DIM"}, {"name", "algorithm"}}};
  constexpr std::array<Names, 3> kFlags{{{"CASESENSITIVE", "CASESENSITIVE"},
                                         {"NO_STEM", "NOSTEM"},
                                         {"WITH_SUFFIX_TRIE", "WITHSUFFIXTRIE"}}};
  const auto elements = elements_in_reply(array);
  for (size_t i = 0; i < elements.size(); ++i) {
    const std::string word = word_in_reply(elements[i]);
    const std::string_view next = i + 1 < elements.size() ? elements[i + 1] : std::string_view();
    const std::string value = word_in_reply(next);
    const auto* const option = std::ranges::find(kOptions, word, &Names::first);
    const auto* const flag = std::ranges::find(kFlags, word, &Names::first);
    if (word == "identifier" || word == "attribute") {
      words.insert(words.end(), {word, value});
    } else if (is_array(next)) {
      append_attribute_words(words, next);
    } else if (option != kOptions.end()) {
      words.insert(words.end(), {std::string(option->second), value});
    } else if (flag != kFlags.end() && (value == "0" || value == "1")) {
      if (value == "1") words.emplace_back(flag->second);
    } else if (!std::ranges::contains(kStatistics, word)) {
      words.push_back(word);
      continue;
    }
    ++i;
  }
}

// An attribute has its identifier, name and type as pairs. The rest are options of FT.CREATE,
// except that those of a vector have other names and no count.
void append_attribute(IndexCreation& words, std::string_view attribute) {
  constexpr size_t kFirstOption = 6;
  IndexCreation given, vector, options;
  append_attribute_words(given, attribute);
  given.resize(std::max(given.size(), kFirstOption));
  words.insert(words.end(), {given[1], "AS", given[3], given[5]});
  for (size_t i = kFirstOption; i < given.size(); ++i) {
    const bool has_value = i + 1 < given.size();
    if (has_value && given[i] == "SEPARATOR" && given[i + 1].empty()) {
      ++i;
    } else if (has_value && (given[i] == "algorithm" || given[i] == "coord_system")) {
      words.push_back(given[++i]);
    } else if (has_value && given[5] == "VECTOR") {
      vector.insert(vector.end(), {given[i] == "data_type" ? "TYPE" : given[i], given[i + 1]});
      ++i;
    } else {
      options.push_back(given[i]);
    }
  }
  if (!vector.empty()) words.push_back(std::to_string(vector.size()));
  words.insert(words.end(), vector.begin(), vector.end());
  words.insert(words.end(), options.begin(), options.end());
}

IndexCreation creation_from_info(std::string_view name, std::string_view info) {
  // What the target lacks, it must refuse, so that no index is copied with another meaning.
  constexpr std::pair<std::string_view, const char*> kOptions[] = {
      {"key_type", "ON"},
      {"default_language", "LANGUAGE"},
      {"default_score", "SCORE"},
      {"filter", "FILTER"},
      {"language_field", "LANGUAGE_FIELD"},
      {"score_field", "SCORE_FIELD"},
      {"payload_field", "PAYLOAD_FIELD"}};
  IndexCreation words{"FT.CREATE", std::string(name)};
  const std::string_view rule = field_in_reply(info, "index_definition");
  for (const auto& [field, option] : kOptions) {
    const std::string value = word_in_reply(field_in_reply(rule, field));
    const bool is_default = field.ends_with("_field") && value.starts_with("__");
    if (!value.empty() && !is_default) words.insert(words.end(), {option, value});
  }
  append_counted(words, "PREFIX", field_in_reply(rule, "prefixes"));
  append_counted(words, "STOPWORDS", field_in_reply(info, "stopwords_list"));
  append_words(words, field_in_reply(info, "index_options"));
  words.emplace_back("SCHEMA");
  for (const auto attribute : elements_in_reply(field_in_reply(info, "attributes"))) {
    append_attribute(words, attribute);
  }
  return words;
}

std::vector<std::string> outline_from_info(std::string_view info) {
  const std::string_view rule = field_in_reply(info, "index_definition");
  std::vector<std::string> outline{"ON " + word_in_reply(field_in_reply(rule, "key_type")),
                                   "FILTER " + word_in_reply(field_in_reply(rule, "filter"))};
  for (const auto element : elements_in_reply(field_in_reply(rule, "prefixes"))) {
    const std::string prefix = word_in_reply(element);
    if (!prefix.empty()) outline.push_back("PREFIX " + prefix);
  }
  for (const auto attribute : elements_in_reply(field_in_reply(info, "attributes"))) {
    IndexCreation words;
    append_attribute(words, attribute);
    outline.push_back("FIELD " + words[0] + " AS " + words[2] + " " + words[3]);
  }
  std::ranges::sort(outline);
  return outline;
}

// FT.SYNDUMP lists each word, followed by its groups.
std::vector<std::vector<std::string>> synonyms_from_dump(std::string_view name,
                                                         std::string_view dump) {
  if (!is_array(dump)) return {};
  std::map<std::string, std::set<std::string>> groups;
  const auto elements = elements_in_reply(dump);
  for (size_t i = 0; i + 1 < elements.size(); i += 2) {
    for (const auto group : elements_in_reply(elements[i + 1]))
      groups[word_in_reply(group)].insert(word_in_reply(elements[i]));
  }
  std::vector<std::vector<std::string>> commands;
  for (const auto& [group, words] : groups) {
    commands.push_back({"FT.SYNUPDATE", std::string(name), group});
    commands.back().insert(commands.back().end(), words.begin(), words.end());
  }
  return commands;
}

}  // namespace

runtime::Result<std::vector<RemoteIndex>> read_indexes(Worker& worker, RemoteServer& server) {
  std::vector<RemoteIndex> indexes;
  const auto list = server.call(worker, 0, {"FT._LIST"});
  if (!list) return std::unexpected(list.error());
  if (is_unknown_command(*list)) return indexes;
  if (list->starts_with("-NOPERM"))
    return std::unexpected(runtime::Error{EACCES, "the user may not run FT._LIST"});
  if (is_error(*list)) return server.refusal("FT._LIST", *list);
  for (const std::string_view element : elements_in_reply(*list)) {
    const std::string_view name = text_in_reply(element);
    const auto info = server.call(worker, 0, {"FT.INFO", name});
    if (!info) return std::unexpected(info.error());
    if (is_error(*info)) return server.refusal("FT.INFO", *info);
    // valkey-search lacks this command.
    const auto synonyms = server.call(worker, 0, {"FT.SYNDUMP", name});
    if (!synonyms) return std::unexpected(synonyms.error());
    if (is_error(*synonyms) && !is_unknown_command(*synonyms))
      return server.refusal("FT.SYNDUMP", *synonyms);
    indexes.push_back({creation_from_info(name, *info), synonyms_from_dump(name, *synonyms),
                       outline_from_info(*info)});
  }
  return indexes;
}

bool is_existing_index_error(std::string_view reply) {
  return is_error(reply) && reply.contains("already exists");
}

// The first field is that of RediSearch, and the second that of valkey-search.
bool is_index_being_built(std::string_view info) {
  return std::ranges::any_of(std::array{"indexing", "backfill_in_progress"}, [info](auto field) {
    const std::string value = word_in_reply(field_in_reply(info, field));
    return !value.empty() && value != "0";
  });
}

}  // namespace quorate::redis
