// The shared texts of the kind TextKind::search_index define search indexes, their aliases, their
// groups of synonyms, and the dictionaries for spelling.
//
// Each text is the command that creates the thing, in RESP. So dump files and the stream
// to replicas carry definitions without knowing what they mean. Thread: pure functions.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "quorate/cluster/shared_texts.h"

namespace quorate::redis {

// The names of the texts begin with these. Indexes sort before the aliases that refer to them.
inline constexpr std::string_view kIndexTextPrefix = "index/", kAliasTextPrefix = "nickname/";
inline constexpr std::string_view kCreateIndex = "FT._CREATEIFNX", kSetAlias = "FT.ALIASUPDATE";
inline constexpr std::string_view kDropIndex = "FT._DROPINDEXIFX", kDropAlias = "FT._ALIASDELIFX";
// A word list is a group of synonyms or a dictionary. Both sort after the indexes.
inline constexpr std::string_view kSynonymTextPrefix = "synonyms/",
                                  kDictionaryTextPrefix = "words/";
inline constexpr std::string_view kAddSynonyms = "FT.SYNUPDATE";
inline constexpr std::string_view kAddWords = "FT.DICTADD", kRemoveWords = "FT.DICTDEL";

inline bool is_word_list(std::string_view text_name) {
  return text_name.starts_with(kSynonymTextPrefix) || text_name.starts_with(kDictionaryTextPrefix);
}

// Whether a command of a replication stream is about one of these, and so names no key.
bool is_index_command(std::string_view name);
// Returns the words of the command, or none if the text is no definition.
std::vector<std::string> words_of_index_text(std::string_view text);
// Returns the commands, in RESP, that give a server with the definitions `before` those of `after`.
std::string index_commands_between(const cluster::SharedTexts& before,
                                   const cluster::SharedTexts& after);

}  // namespace quorate::redis
