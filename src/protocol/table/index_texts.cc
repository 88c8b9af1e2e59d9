#include "quorate/protocol/table/index_texts.h"

#include "quorate/protocol/resp/command_text.h"
#include "quorate/protocol/resp/request_parser.h"

namespace quorate::redis {

bool is_index_command(std::string_view name) {
  return name.starts_with("FT.") && !name.starts_with("FT.SUG");
}

std::vector<std::string> words_of_index_text(std::string_view text) {
  RequestParser parser;
  if (parser.parse(text) != ParseStatus::complete) return {};
  const Args words = parser.args();
  if (words.size() < 3 || (words[0] != kCreateIndex && words[0] != kSetAlias)) return {};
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
  for (const auto& named : before) {
    if (is_in(after, named)) continue;
    const std::string_view name = std::string_view(named.first).substr(named.first.find('/') + 1);
    const bool is_index = named.first.starts_with(kIndexTextPrefix);
    append_command(commands, {is_index ? kDropIndex : kDropAlias, name});
  }
  // An index that has changed was dropped above together with its aliases.
  for (const auto& named : after) {
    if (!is_in(before, named) || named.first.starts_with(kAliasTextPrefix))
      commands += named.second;
  }
  return commands;
}

}  // namespace quorate::redis
