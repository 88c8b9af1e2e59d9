// COMMAND and its subcommands, which describe the command table to clients. Source: Redis 7.2
// server.c.
#include <array>

#include "quorate/engine/shard_env.h"
#include "quorate/engine/spec_forms.h"
#include "quorate/protocol/table/command_reply.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/protocol/table/spec_parts.h"

namespace quorate::redis {
namespace {

constexpr std::array<std::string_view, 14> kCommandHelp{
    "(no subcommand)",
    "    The same as INFO without names.",
    "COUNT",
    "    Tell how many commands the server has.",
    "LIST",
    "    Name every command.",
    "INFO [<command-name> ...]",
    "    Describe the arity, flags and key positions of these commands (default: all).",
    "DOCS [<command-name> ...]",
    "    Describe the purpose, history and arguments of these commands (default: all).",
    "GETKEYS <full-command>",
    "    Tell which arguments of the command line are keys.",
    "GETKEYSANDFLAGS <full-command>",
    "    Tell which arguments of the command line are keys, and how each is used.",
};

template <auto& Reply>
void describe_commands(CommandContext& context) {
  Reply(context.env.commands(), context.args, context.reply);
}

// ---- the table's entries

constexpr HistoryEntry kCommandInfoHistory[] = {
    {"7.0.0", "Without names, every command is described."},
};

constexpr CommandSpec kCommandSubcommands[] = {
    CommandSpec("count", 2, kLoading | kStale | kConstantTime, {},
                &describe_commands<reply_command_count>, "", "2.8.13", "O(1)",
                "Tells how many commands the server has.",
                {.categories = acl_category::kConnection}),
    CommandSpec("docs", -2, kLoading | kStale, {}, &describe_commands<reply_command_docs>,
                "command-name?*", "7.0.0", "O(N) for N described commands",
                "Describes the purpose, history and arguments of commands.",
                {.categories = acl_category::kConnection, .tips = kNondeterministicOrderTips}),
    CommandSpec("getkeys", -3, kLoading | kStale, {}, &describe_commands<reply_command_getkeys>,
                "command arg?*", "2.8.13", "O(N) for a command line of N arguments",
                "Tells which arguments of a command line are keys.",
                {.categories = acl_category::kConnection}),
    CommandSpec("getkeysandflags", -3, kLoading | kStale, {},
                &describe_commands<reply_command_getkeysandflags>, "command arg?*", "7.0.0",
                "O(N) for a command line of N arguments",
                "Tells which arguments of a command line are keys, and how each is used.",
                {.categories = acl_category::kConnection}),
    help_spec<kCommandHelp>("5.0.0", {.categories = acl_category::kConnection}),
    CommandSpec("info", -2, kLoading | kStale, {}, &describe_commands<reply_command_info>,
                "command-name?*", "2.8.13", "O(N) for N described commands",
                "Describes the arity, flags and key positions of commands.",
                {.categories = acl_category::kConnection,
                 .tips = kNondeterministicOrderTips,
                 .history = kCommandInfoHistory}),
    CommandSpec("list", -2, kLoading | kStale, {}, &describe_commands<reply_command_list>,
                "FILTERBY=filterby<MODULE=module-name|ACLCAT=category|PATTERN=pattern:pattern>?",
                "7.0.0", "O(N) for N commands in the command table",
                "Names all commands, or those that pass a filter.",
                {.categories = acl_category::kConnection, .tips = kNondeterministicOrderTips}),
};

constexpr CommandSpec kCommandCommands[] = {
    CommandSpec("command", -1, kLoading | kStale, {}, &describe_commands<reply_command>, "",
                "2.8.13", "O(N) for N commands in the command table",
                "Describes every command as COMMAND INFO does.",
                {.categories = acl_category::kConnection,
                 .tips = kNondeterministicOrderTips,
                 .subcommands = kCommandSubcommands}),
};

}  // namespace

void register_command_commands(CommandTable& table) {
  table.add(command_group::kServer, 0, kCommandCommands);
}

}  // namespace quorate::redis
