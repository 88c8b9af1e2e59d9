// The flags and the forms of CommandSpec that many commands share. Thread: the shard's.
#pragma once

#include <string_view>

#include "quorate/engine/command_context.h"
#include "quorate/engine/help.h"
#include "quorate/protocol/table/command.h"
#include "quorate/runtime/words.h"

namespace quorate::redis {

// The flags that the tables of commands name without their namespace.
using command_flag::kAdmin;
using command_flag::kAllowBusy;
using command_flag::kAsking;
using command_flag::kBlocking;
using command_flag::kConstantTime;
using command_flag::kDenyOom;
using command_flag::kFast;
using command_flag::kHandsOnWork;
using command_flag::kInternal;
using command_flag::kLoading;
using command_flag::kMayReplicate;
using command_flag::kMovableKeys;
using command_flag::kNamesElement;
using command_flag::kNoAsyncLoading;
using command_flag::kNoAuth;
using command_flag::kNoMandatoryKeys;
using command_flag::kNoMulti;
using command_flag::kNoScript;
using command_flag::kProtected;
using command_flag::kPubsub;
using command_flag::kReadonly;
using command_flag::kSkipMonitor;
using command_flag::kSkipSlowlog;
using command_flag::kStale;
using command_flag::kTouchesArbitraryKeys;
using command_flag::kWrite;

// Makes a command handler of a function that has further parameters.
template <auto& Run, auto... Arguments>
void handler_with(CommandContext& context) {
  Run(context, Arguments...);
}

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
  return CommandSpec("help", 2, kLoading | kStale | kConstantTime, {}, &help_command<Lines>, "",
                     since, "O(1)", "Lists the subcommands with their syntax.", options);
}

}  // namespace quorate::redis
