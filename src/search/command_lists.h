// The FT.* commands, by the file that has them, and what their specs share.
#pragma once

#include <string_view>

#include "quorate/dispatch/engine/command_context.h"

#include "search/base/refusal.h"

namespace quorate::redis::search {

ConstList<CommandSpec> aggregate_commands();
ConstList<CommandSpec> hybrid_commands();
ConstList<CommandSpec> index_commands();
ConstList<CommandSpec> info_commands();
ConstList<CommandSpec> search_commands();
ConstList<CommandSpec> suggestion_commands();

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
