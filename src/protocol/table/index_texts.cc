#include "quorate/protocol/table/index_texts.h"

#include <algorithm>
#include <iterator>

#include "quorate/protocol/resp/command_text.h"
#include "quorate/protocol/resp/request_parser.h"

namespace quorate::redis {
namespace {

// The words of a dictionary follow its name in ascending order.
void append_removed_words(std::string& commands, std::string_view before, std::string_view after) {
  const std::vector<std::string> old = words_of_index_text(before);
  const std::vector<std::string> now = words_of_index_text(after);
  if (old.empty()) return;
  std::vector<std::string_view> command{kRemoveWords, old[1]};
  std::set_difference(old.begin() + 2, old.end(), now.begin() + (now.empty() ? 0 : 2), now.end(),
                      std::back_inserter(command));
  if (command.size() > 2) append_command(commands, command);
}

}  // namespace

bool is_index_command(std::string_view name) {
  return name.starts_with("FT.") && !name.starts_with("FT.SUG");
}

std::vector<std::string> words_of_index_text(std::string_view text) {
  RequestParser parser;
  if (parser.parse(text) != ParseStatus::complete) return {};
  const Args words = parser.args();
  constexpr std::string_view kDefining[] = {kCreateIndex, kSetAlias, kAddSynonyms, kAddWords};
  if (words.size() < 3 || std::ranges::count(kDefining, words[0]) == 0) return {};
  return {words.begin(), words.end()};
}

std::string index_commands_between(const cluster::SharedTexts& before,
                                   const cluster::SharedTexts& after) {
  std::string commands;
  if (before == after) return commands;
  const auto is_in = [](const cluster::SharedTexts& texts, const auto& named) {
    const auto found = texts.find(named.first);
    return found != texts.end() && found->second == named.second;
  };
  bool has_dropped_index = false;
  for (const auto& named : before) {
    // A group of synonyms only grows, until it is dropped with its index.
    if (is_in(after, named) || named.first.starts_with(kSynonymTextPrefix)) continue;
    if (named.first.starts_with(kDictionaryTextPrefix)) {
      const auto kept = after.find(named.first);
      append_removed_words(commands, named.second, kept == after.end() ? "" : kept->second);
      continue;
    }
    const std::string_view name = std::string_view(named.first).substr(named.first.find('/') + 1);
    const bool is_index = named.first.starts_with(kIndexTextPrefix);
    append_command(commands, {is_index ? kDropIndex : kDropAlias, name});
    has_dropped_index = has_dropped_index || is_index;
  }
  // An index that has changed was dropped above together with its aliases and synonyms.
  for (const auto& named : after) {
    if (!is_in(before, named) || named.first.starts_with(kAliasTextPrefix) ||
        (has_dropped_index && named.first.starts_with(kSynonymTextPrefix))) {
      commands += named.second;
    }
  }
  return commands;
}

}  // namespace quorate::redis
