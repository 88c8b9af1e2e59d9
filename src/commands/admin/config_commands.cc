// CONFIG and its subcommands. The settings belong to the control thread, so they are read and
// changed there. Source: Redis 7.2 config.c.
#include <array>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "quorate/acl/acl_text.h"
#include "quorate/acl/acl_users.h"
#include "quorate/dispatch/routing/node_requests.h"
#include "quorate/dispatch/routing/shared_definitions.h"
#include "quorate/engine/arguments.h"
#include "quorate/engine/ask_control.h"
#include "quorate/engine/help.h"
#include "quorate/engine/shard_engine.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/protocol/table/spec_parts.h"
#include "quorate/psync/master/replication_stream.h"
#include "quorate/scripts/command_times.h"
#include "quorate/scripts/script_library.h"

#include "commands/admin/reconfiguration_commands.h"

namespace quorate::redis {
namespace {

constexpr size_t kArgumentsBegin = 2;

constexpr std::array<std::string_view, 8> kConfigHelp{
    "GET <pattern>",
    "    Read the directives whose names match the glob pattern.",
    "SET <directive> <value> [NODES ALL]",
    "    Change a directive without a restart. NODES ALL also changes a local one on every node.",
    "RESETSTAT",
    "    Set the counters of INFO back to zero.",
    "REWRITE",
    "    Update the configuration file with the current settings.",
};

using Words = std::vector<std::string>;
using Pairs = std::vector<std::pair<std::string, std::string>>;

bool is_for_all_nodes(const CommandContext& context) {
  const Args args = context.args;
  return args.size() > 4 && same_name(args[1], "SET") &&
         same_name(args[args.size() - 2], "NODES") && same_name(args.back(), "ALL");
}

size_t arguments_end(const CommandContext& context) {
  return context.args.size() - (is_for_all_nodes(context) ? 2 : 0);
}

// Copies the arguments after CONFIG GET or SET, for use on the control thread.
Words arguments_of(const CommandContext& context) {
  const Args args = context.args.first(arguments_end(context)).subspan(kArgumentsBegin);
  return {args.begin(), args.end()};
}

Pairs matching(const Settings& settings, const Words& patterns) {
  Pairs found;
  const std::vector<std::string_view> views(patterns.begin(), patterns.end());
  settings.get(views, [&](std::string_view name, std::string_view value) {
    found.emplace_back(name, value);
  });
  return found;
}

runtime::Status change(Settings& settings, const Words& words) {
  std::vector<Settings::Change> changes;
  for (size_t i = 0; i < words.size(); i += 2) changes.emplace_back(words[i], words[i + 1]);
  return settings.set(changes);
}

// A local directive does not reach a node later, so one that is down makes the reply an error.
void set_on_other_nodes(ShardEngine& engine, const Words& command, Words names, Finish finish) {
  const std::vector<std::string_view> args(command.begin(), command.end());
  run_admin_command(
      engine, args,
      [&engine, names = std::move(names),
       finish = std::move(finish)](const NodeResponses& responses) mutable {
        std::optional<std::string> failure = first_failure(engine, responses);
        const auto is_down = [](const auto& member) {
          return !member.responds() && !member.is_given_up;
        };
        if (!failure && std::ranges::any_of(engine.cluster().view().members(), is_down))
          failure = "a node is down";
        if (!failure) return share_directives(engine, std::move(names), std::move(finish));
        finish([&](ReplyWriter& reply) {
          reply.error("ERR CONFIG SET has not changed all nodes: " + *failure);
        });
      });
}

// If another node has sent the command, that node shares the directives.
Words names_to_share(const CommandContext& context) {
  Words names;
  if (context.slots != nullptr) return names;
  for (size_t i = kArgumentsBegin; i < arguments_end(context); i += 2) {
    names.emplace_back(context.args[i]);
  }
  return names;
}

// Returns the last step of a successful CONFIG SET, which also replies.
std::function<void(Finish)> sharing_step(const CommandContext& context) {
  Words command;
  if (is_for_all_nodes(context) && context.slots == nullptr)
    command.assign(context.args.begin(), context.args.end());
  return [&engine = context.engine, names = names_to_share(context),
          command = std::move(command)](Finish finish) {
    if (!command.empty()) return set_on_other_nodes(engine, command, names, std::move(finish));
    share_directives(engine, names, std::move(finish));
  };
}

// Returns the new value of requirepass if it must also be written to stored ACL rules of the
// default user. In a cluster that includes an unchanged value, since another node may have changed
// the rules.
std::optional<std::string> new_password(const CommandContext& context) {
  if (context.slots != nullptr || !context.engine.cluster().view().users()->contains(kDefaultUser))
    return std::nullopt;
  for (size_t i = kArgumentsBegin; i < arguments_end(context); i += 2) {
    const bool changes =
        context.engine.clustered() || context.args[i + 1] != context.engine.settings().password;
    if (same_name(context.args[i], "requirepass") && changes) {
      return std::string(context.args[i + 1]);
    }
  }
  return std::nullopt;
}

// Returns the continuation of a commit, which goes on with `next` or replies with the error.
TextsChanged then(std::function<void(Finish)> next, Finish finish) {
  return [next = std::move(next), finish = std::move(finish)](const auto& changes) mutable {
    if (changes) return next(std::move(finish));
    finish([&](ReplyWriter& reply) { reply.error(error_reply_of(changes.error())); });
  };
}

// Applies all settings of the command, and puts the password into the default user's rules.
void change_password(CommandContext& context, const std::string& password) {
  auto change_both =
      [&engine = context.engine, changes = arguments_of(context),
       password](const cluster::SharedTexts& users) -> runtime::Result<cluster::SharedTexts> {
    if (auto status = change(engine.control().settings(), changes); !status) {
      return std::unexpected(status.error());
    }
    const auto user = users.find(kDefaultUser);
    if (user == users.end()) return cluster::SharedTexts();
    return cluster::SharedTexts{
        {user->first, rules_with_password(user->second, password, engine.commands())}};
  };
  commit_texts(context.engine, cluster::TextKind::user, std::move(change_both),
               then(sharing_step(context), context.defer()));
}

void config_get_command(CommandContext& context) {
  ask_control(
      context,
      [patterns = arguments_of(context)](ServerControl& control) {
        return matching(control.settings(), patterns);
      },
      [](ReplyWriter& reply, const Pairs& found) {
        reply.map(found.size());
        for (const auto& [name, value] : found) {
          reply.bulk(name);
          reply.bulk(value);
        }
      });
}

void set_and_share(ShardEngine& engine, Words changes, std::function<void(Finish)> share,
                   Finish finish) {
  engine.control().executor().post([&engine, changes = std::move(changes), share = std::move(share),
                                    finish = std::move(finish)]() mutable {
    engine.loop().post([status = change(engine.control().settings(), changes),
                        share = std::move(share), finish = std::move(finish)]() mutable {
      if (status) return share(std::move(finish));
      finish([&](ReplyWriter& reply) { reply_status(reply, status); });
    });
  });
}

// A shared directive changes not even here unless an empty change has found a majority.
void config_set_command(CommandContext& context) {
  if (context.args.size() % 2 != 0) return context.reply.error(kSyntaxError);
  if (changes_quorum(context, arguments_of(context))) return;
  if (const auto password = new_password(context)) return change_password(context, *password);
  ShardEngine& engine = context.engine;
  auto set = std::bind_front(set_and_share, std::ref(engine), arguments_of(context),
                             sharing_step(context));
  if (!engine.clustered()) return set(context.defer());
  engine.control().executor().post([&engine, names = names_to_share(context), set,
                                    finish = context.defer()]() mutable {
    engine.loop().post([&engine, is_local = engine.control().settings().shared_texts(names).empty(),
                        set = std::move(set), finish = std::move(finish)]() mutable {
      if (is_local) return set(std::move(finish));
      commit_texts(
          engine, cluster::TextKind::directive, [](const auto&) { return cluster::SharedTexts(); },
          then(std::move(set), std::move(finish)));
    });
  });
}

void config_resetstat_command(CommandContext& context) {
  do_on_all_shards(context, [](ShardEngine& engine) {
    engine.reset_statistics();
    engine.times().reset_statistics();
    engine.scripts().reset_statistics();
    if (engine.shard() == 0) engine.outgoing().reset_statistics();
  });
}

void config_rewrite_command(CommandContext& context) {
  ask_control(
      context, [](ServerControl& control) { return control.settings().rewrite(); }, &reply_status);
}

void config_help_command(CommandContext& context) {
  reply_help(context.reply, "CONFIG", kConfigHelp);
}

// ---- the table's entries

using command_flag::kAdmin;
using command_flag::kConstantTime;
using command_flag::kLoading;
using command_flag::kNoScript;
using command_flag::kStale;

constexpr HistoryEntry kConfigGetHistory[] = {
    {"7.0.0", "Several patterns are accepted."},
};

constexpr HistoryEntry kConfigSetHistory[] = {
    {"7.0.0", "Several directives can change together."},
};

constexpr CommandSpec kConfigSubcommands[] = {
    CommandSpec("get", -3, kAdmin | kNoScript | kLoading | kStale, {}, &config_get_command,
                "parameter*", "2.0.0", "O(N) for N patterns",
                "Reads the directives whose names match glob patterns.",
                {.history = kConfigGetHistory}),
    CommandSpec("help", 2, kLoading | kStale | kConstantTime, {}, &config_help_command, "", "5.0.0",
                "O(1)", "Lists the subcommands with their syntax."),
    CommandSpec("resetstat", 2, kAdmin | kNoScript | kLoading | kStale | kConstantTime, {},
                &config_resetstat_command, "", "2.0.0", "O(1)",
                "Sets the counters of INFO back to zero.", {.tips = kAllNodesSucceedTips}),
    CommandSpec("rewrite", 2, kAdmin | kNoScript | kLoading | kStale | kConstantTime, {},
                &config_rewrite_command, "", "2.8.0", "O(1)",
                "Updates the configuration file with the current settings.",
                {.tips = kAllNodesSucceedTips}),
    CommandSpec("set", -4, kAdmin | kNoScript | kLoading | kStale, {}, &config_set_command,
                "data(parameter value)* NODES=nodes<ALL>?", "2.0.0", "O(N) for N directives",
                "Changes directives without a restart.",
                {.tips = kAllNodesSucceedTips, .history = kConfigSetHistory, .everywhere = true}),
};

constexpr CommandSpec kConfigCommands[] = {
    CommandSpec("config", -2, 0, {}, nullptr, "", "2.0.0", "Varies with the subcommand.",
                "Groups the commands that read and change the configuration.",
                {.subcommands = kConfigSubcommands}),
};

}  // namespace

void register_config_commands(CommandTable& table) {
  table.add(command_group::kServer, 0, kConfigCommands);
}

}  // namespace quorate::redis
