// The commands about groups of synonyms and about the dictionaries of FT.SPELLCHECK. Each such word
// list is a shared text (protocol/table/index_texts.h): the command that adds all its words, in
// ascending order. Source: RediSearch 2.10.
#include <algorithm>
#include <memory>
#include <set>
#include <utility>

#include "quorate/dispatch/routing/shared_definitions.h"
#include "quorate/protocol/resp/command_text.h"
#include "quorate/protocol/table/index_texts.h"
#include "quorate/search/shard_search.h"

#include "search/base/argument_reader.h"
#include "search/command_lists.h"
#include "search/shard/catalog.h"

namespace quorate::redis::search {
namespace {

// The limits of docs/reference/limits.md, for all word lists together.
constexpr size_t kWordListsMax = 4096, kWordListBytesMax = 1 << 20;
static_assert(kWordListBytesMax <= cluster::kTextBytesMax);
constexpr const char* kTooManyWords =
    "synonyms and dictionaries are limited to 4096 lists and 1 MiB";

struct WordListChange {
  std::string text_name;
  std::vector<std::string> head;  // the words of the command before those of the list
  std::vector<std::string> words = {};
  bool removes = false;
  std::string index_text_name = {};  // The index of a group of synonyms must still exist.
  // A retry may find what an earlier attempt has written, so this covers all attempts.
  WordSet changed_words = {};
};

bool has_room_for(const cluster::SharedTexts& texts, const std::string& name, size_t bytes) {
  size_t lists = 1;
  for (const auto& [other, text] : texts) {
    if (!is_word_list(other) || other == name) continue;
    ++lists;
    bytes += text.size();
  }
  return lists <= kWordListsMax && bytes <= kWordListBytesMax;
}

// This runs on the newest texts of the cluster, so concurrent changes of a list all take effect.
runtime::Result<cluster::SharedTexts> changed_word_list(WordListChange& change,
                                                        const cluster::SharedTexts& texts) {
  if (!change.index_text_name.empty() && !texts.contains(change.index_text_name))
    return runtime::fail("Unknown index name");
  const auto known = texts.find(change.text_name);
  const auto before = words_of_index_text(known == texts.end() ? "" : known->second);
  std::set<std::string_view> words;
  for (size_t i = change.head.size(); i < before.size(); ++i) words.insert(words.end(), before[i]);
  for (const std::string& word : change.words) {
    const bool is_changed = change.removes ? words.erase(word) != 0 : words.insert(word).second;
    if (is_changed) change.changed_words.insert(word);
  }
  // An unchanged list is written too, because only a minority may have it so far.
  if (known == texts.end() && words.empty()) return cluster::SharedTexts();
  std::vector<std::string_view> command(change.head.begin(), change.head.end());
  command.insert(command.end(), words.begin(), words.end());
  std::string text;
  if (!words.empty()) append_command(text, command);
  if (!change.removes && !has_room_for(texts, change.text_name, text.size()))
    return runtime::fail(kTooManyWords);
  return cluster::SharedTexts{{change.text_name, std::move(text)}};
}

void check_word_list_command(const CommandContext& context) {
  constexpr size_t kFramingBytes = 6;
  size_t bytes = 0;
  for (const std::string_view argument : context.args) bytes += kFramingBytes + argument.size();
  if (bytes > kWordListBytesMax) throw Refusal(std::string("ERR ") + kTooManyWords);
}

// The reply for a dictionary is the number of changed words.
void commit_word_list(CommandContext& context, WordListChange own) {
  const auto change = std::make_shared<WordListChange>(std::move(own));
  commit_texts(
      context.env, cluster::TextKind::search_index,
      [change](const cluster::SharedTexts& texts) { return changed_word_list(*change, texts); },
      [change, finish = context.defer()](const auto& made) mutable {
        finish([&](ReplyWriter& reply) {
          if (!made) return reply.error(error_reply_of(made.error()));
          if (!change->index_text_name.empty()) return reply.ok();
          reply.integer(std::ssize(change->changed_words));
        });
      });
}

std::string digest_in_name(std::string_view name) {
  return std::to_string(XXH3_64bits(name.data(), name.size()));
}

// Queries look for the synonyms themselves, so there is no scan to skip.
void ft_synupdate_command(CommandContext& context) {
  const std::string& index = existing_index(context, context.args[1], "Unknown index name").name;
  check_word_list_command(context);
  const std::string group(context.args[2]);
  WordListChange change{.text_name = synonym_texts_of(index) + digest_in_name(group),
                        .head = {std::string(kAddSynonyms), index, group},
                        .index_text_name = std::string(kIndexTextPrefix) + index};
  ArgumentReader in(context.args.subspan(3));
  in.skip("SKIPINITIALSCAN");
  for (const std::string_view word : in.rest()) change.words.push_back(lower_case(word));
  commit_word_list(context, std::move(change));
}

void ft_syndump_command(CommandContext& context) {
  const Catalog& catalog = search_of(context).catalog();
  const auto live = catalog.find(context.args[1]);
  if (live == nullptr) throw Refusal("Unknown index name");
  const Synonyms* const synonyms = catalog.synonyms_of(live->definition()->name);
  if (synonyms == nullptr) return context.reply.map(0);
  context.reply.map(synonyms->groups_by_word().size());
  for (auto [word, groups] : synonyms->groups_by_word()) {
    std::ranges::sort(groups);
    context.reply.bulk(word);
    context.reply.array(groups.size());
    for (const std::string& group : groups) context.reply.bulk(group);
  }
}

std::string dictionary_text_name(std::string_view name) {
  if (name.size() > kDefinitionNameBytesMax) throw Refusal("ERR the name exceeds 190 bytes");
  return std::string(kDictionaryTextPrefix) + std::string(name);
}

template <bool Removes>
void change_dictionary(CommandContext& context) {
  check_word_list_command(context);
  const Args words = context.args.subspan(2);
  commit_word_list(context, {.text_name = dictionary_text_name(context.args[1]),
                             .head = {std::string(kAddWords), std::string(context.args[1])},
                             .words = {words.begin(), words.end()},
                             .removes = Removes});
}

void ft_dictdump_command(CommandContext& context) {
  const std::vector<std::string> words = dictionary_words(context.env, context.args[1]);
  context.reply.set(words.size());
  for (const std::string& word : words) context.reply.bulk(word);
}

constexpr std::string_view kOfAllWords = "O(W) for W words in the list.";

constexpr CommandSpec kWordListCommands[] = {
    CommandSpec("ft.synupdate", -4, kWrites | command_flag::kDenyOom, {},
                handler<ft_synupdate_command>, "index group SKIPINITIALSCAN? word*", "1.2.0",
                kOfAllWords, "Adds words to a group of synonyms of an index.", kOverAllSlots),
    CommandSpec("ft.syndump", 2, kReads, {}, handler<ft_syndump_command>, "index", "1.2.0",
                kOfAllWords, "Lists the synonyms of an index with their groups.", kOverAllSlots),
    CommandSpec("ft.dictadd", -3, kWrites | command_flag::kDenyOom, {},
                handler<change_dictionary<false>>, "dictionary word*", "1.4.0", kOfAllWords,
                "Puts words into a dictionary for spelling.", kOverAllSlots),
    CommandSpec("ft.dictdel", -3, kWrites, {}, handler<change_dictionary<true>>, "dictionary word*",
                "1.4.0", kOfAllWords, "Takes words out of a dictionary for spelling.",
                kOverAllSlots),
    CommandSpec("ft.dictdump", 2, kReads, {}, handler<ft_dictdump_command>, "dictionary", "1.4.0",
                kOfAllWords, "Lists the words of a dictionary for spelling.", kOverAllSlots),
};

}  // namespace

// The names of an index and a group together could be too long for a text's name.
std::string synonym_texts_of(std::string_view index) {
  return std::string(kSynonymTextPrefix) + digest_in_name(index) + "/";
}

std::vector<std::string> dictionary_words(ShardEnv& env, std::string_view name) {
  const cluster::SharedTexts& texts = *env.cluster().view().search_indexes();
  const auto found = texts.find(dictionary_text_name(name));
  std::vector<std::string> words = words_of_index_text(found == texts.end() ? "" : found->second);
  if (!words.empty()) words.erase(words.begin(), words.begin() + 2);
  return words;
}

ConstList<CommandSpec> word_list_commands() { return kWordListCommands; }

}  // namespace quorate::redis::search
