// The FT.* commands, by the file that has them, and what they share.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/engine/command_context.h"

#include "search/base/refusal.h"
#include "search/index/definition.h"

namespace quorate::redis::search {

ConstList<CommandSpec> aggregate_commands();
ConstList<CommandSpec> config_commands();
ConstList<CommandSpec> hybrid_commands();
ConstList<CommandSpec> index_commands();
ConstList<CommandSpec> info_commands();
ConstList<CommandSpec> profile_commands();
ConstList<CommandSpec> search_commands();
ConstList<CommandSpec> spellcheck_commands();
ConstList<CommandSpec> similarity_commands();
ConstList<CommandSpec> suggestion_commands();
ConstList<CommandSpec> word_list_commands();

// The limit of docs/reference/limits.md for the name of an index, an alias or a dictionary.
inline constexpr size_t kDefinitionNameBytesMax = 190;

// Returns the definition of an index that the command is about to change. Throws a Refusal if there
// is none, or if the user may not change it.
const Definition& existing_index(CommandContext& context, std::string_view name, const char* error);
// Returns how the names of the shared texts with the index's synonyms begin.
std::string synonym_texts_of(std::string_view index);
// Returns no words if there is no such dictionary.
std::vector<std::string> dictionary_words(ShardEnv& env, std::string_view name);

// Makes a command handler of a function that may throw a Refusal before it replies or defers.
template <void (&Run)(CommandContext&)>
void handler(CommandContext& context) {
  try {
    Run(context);
  } catch (const Refusal& refusal) {
    context.reply.error(refusal.what());
  }
}

inline constexpr Bits kReads = command_flag::kReadonly | command_flag::kModule;
inline constexpr Bits kWrites = command_flag::kWrite | command_flag::kModule;
// Transactions and scripts treat these like other commands about all keys.
inline constexpr CommandOptions kOverAllSlots{.gather = Gather::by_handler};

}  // namespace quorate::redis::search
