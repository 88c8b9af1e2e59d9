// The forms of CommandSpec that many commands of this module share. Thread: the shard's.
#pragma once

#include <string_view>

#include "quorate/engine/command_context.h"
#include "quorate/engine/help.h"
#include "quorate/protocol/table/command.h"
#include "quorate/runtime/words.h"

namespace quorate::redis {

// A command that has only subcommands.
constexpr CommandSpec container_spec(std::string_view name, ConstList<CommandSpec> subcommands,
                                     std::string_view since, std::string_view summary) {
  return CommandSpec(name, -2, 0, {}, nullptr, "", since, "Varies with the subcommand.", summary,
                     {.subcommands = subcommands});
}

template <const auto& Lines>
void help_command(CommandContext& context) {
  reply_help(context.reply, runtime::upper_case(context.spec.container->name), Lines);
}

// The subcommand HELP of a container.
template <const auto& Lines>
constexpr CommandSpec help_spec(std::string_view since, const CommandOptions& options = {}) {
  constexpr Bits kFlags =
      command_flag::kLoading | command_flag::kStale | command_flag::kConstantTime;
  return CommandSpec("help", 2, kFlags, {}, &help_command<Lines>, "", since, "O(1)",
                     "Lists the subcommands with their syntax.", options);
}

}  // namespace quorate::redis
