// COMMAND and its subcommands, which describe the command table to clients. Source: Redis 7.2
// server.c.
#include <array>

#include "quorate/dispatch/engine/help.h"
#include "quorate/dispatch/engine/shard_engine.h"
#include "quorate/protocol/table/command_reply.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/protocol/table/spec_parts.h"

namespace quorate::redis {
namespace {

constexpr std::array<std::string_view, 18> kCommandHelp{
    "(no subcommand)",
    "    Return details about all Redis commands.",
    "COUNT",
    "    Return the total number of commands in this Redis server.",
    "LIST",
    "    Return a list of all commands in this Redis server.",
    "INFO [<command-name> ...]",
    "    Return details about multiple Redis commands.",
    "    If no command names are given, documentation details for all",
    "    commands are returned.",
    "DOCS [<command-name> ...]",
    "    Return documentation details about multiple Redis commands.",
    "    If no command names are given, documentation details for all",
    "    commands are returned.",
    "GETKEYS <full-command>",
    "    Return the keys from a full Redis command.",
    "GETKEYSANDFLAGS <full-command>",
    "    Return the keys and the access flags from a full Redis command.",
};

void command_command(CommandContext& context) {
  reply_command(context.engine.commands(), context.args, context.reply);
}

void command_count_command(CommandContext& context) {
  reply_command_count(context.engine.commands(), context.args, context.reply);
}

void command_docs_command(CommandContext& context) {
  reply_command_docs(context.engine.commands(), context.args, context.reply);
}

void command_getkeys_command(CommandContext& context) {
  reply_command_getkeys(context.engine.commands(), context.args, context.reply);
}

void command_getkeysandflags_command(CommandContext& context) {
  reply_command_getkeysandflags(context.engine.commands(), context.args, context.reply);
}

void command_help_command(CommandContext& context) {
  reply_help(context.reply, "COMMAND", kCommandHelp);
}

void command_info_command(CommandContext& context) {
  reply_command_info(context.engine.commands(), context.args, context.reply);
}

void command_list_command(CommandContext& context) {
  reply_command_list(context.engine.commands(), context.args, context.reply);
}

// ---- the table's entries

using command_flag::kConstantTime;
using command_flag::kLoading;
using command_flag::kStale;

constexpr HistoryEntry kCommandInfoHistory[] = {
    {"7.0.0", "Allowed to be called with no argument to get info on all commands."},
};

constexpr CommandSpec kCommandSubcommands[] = {
    CommandSpec("count", 2, kLoading | kStale | kConstantTime, {}, &command_count_command, "",
                "2.8.13", "O(1)", "Returns a count of commands.",
                {.categories = acl_category::kConnection}),
    CommandSpec("docs", -2, kLoading | kStale, {}, &command_docs_command, "command-name?*", "7.0.0",
                "O(N) where N is the number of commands to look up",
                "Returns documentary information about one, multiple or all commands.",
                {.categories = acl_category::kConnection, .tips = kNondeterministicOrderTips}),
    CommandSpec("getkeys", -3, kLoading | kStale, {}, &command_getkeys_command, "command arg?*",
                "2.8.13", "O(N) where N is the number of arguments to the command",
                "Extracts the key names from an arbitrary command.",
                {.categories = acl_category::kConnection}),
    CommandSpec("getkeysandflags", -3, kLoading | kStale, {}, &command_getkeysandflags_command,
                "command arg?*", "7.0.0", "O(N) where N is the number of arguments to the command",
                "Extracts the key names and access flags for an arbitrary command.",
                {.categories = acl_category::kConnection}),
    CommandSpec("help", 2, kLoading | kStale | kConstantTime, {}, &command_help_command, "",
                "5.0.0", "O(1)", "Returns helpful text about the different subcommands.",
                {.categories = acl_category::kConnection}),
    CommandSpec("info", -2, kLoading | kStale, {}, &command_info_command, "command-name?*",
                "2.8.13", "O(N) where N is the number of commands to look up",
                "Returns information about one, multiple or all commands.",
                {.categories = acl_category::kConnection,
                 .tips = kNondeterministicOrderTips,
                 .history = kCommandInfoHistory}),
    CommandSpec("list", -2, kLoading | kStale, {}, &command_list_command,
                "FILTERBY=filterby<MODULE=module-name|ACLCAT=category|PATTERN=pattern:pattern>?",
                "7.0.0", "O(N) where N is the total number of Redis commands",
                "Returns a list of command names.",
                {.categories = acl_category::kConnection, .tips = kNondeterministicOrderTips}),
};

constexpr CommandSpec kCommandCommands[] = {
    CommandSpec("command", -1, kLoading | kStale, {}, &command_command, "", "2.8.13",
                "O(N) where N is the total number of Redis commands",
                "Returns detailed information about all commands.",
                {.categories = acl_category::kConnection,
                 .tips = kNondeterministicOrderTips,
                 .subcommands = kCommandSubcommands}),
};

}  // namespace

void register_command_commands(CommandTable& table) {
  table.add(command_group::kServer, 0, kCommandCommands);
}

}  // namespace quorate::redis
