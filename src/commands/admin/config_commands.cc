// CONFIG and its subcommands. The settings belong to the control thread, so they are read and
// changed there. Source: Redis 7.2 config.c.
#include <algorithm>
#include <array>
#include <cstdint>
#include <functional>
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
#include "quorate/engine/shard_engine.h"
#include "quorate/engine/spec_forms.h"
#include "quorate/profiling/command_times.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/protocol/table/spec_parts.h"
#include "quorate/psync/master/replication_stream.h"
#include "quorate/scripts/script_library.h"

#include "commands/admin/reconfiguration_commands.h"

namespace quorate::redis {
namespace {

constexpr size_t kArgumentsBegin = 2;

constexpr std::array<std::string_view, 8> kConfigHelp{
    "GET <pattern>",
    "    Read the directives whose names match the glob pattern.",
    "SET <directive> <value> [NODES (ALL|LOCAL)]",
    "    Change a directive without a restart, on all nodes unless it describes a machine.",
    "RESETSTAT",
    "    Set the counters of INFO back to zero.",
    "REWRITE",
    "    Update the configuration file with the current settings.",
};

using Words = std::vector<std::string>;
using Pairs = std::vector<std::pair<std::string, std::string>>;

// The option NODES of CONFIG SET.
enum class Nodes : uint8_t { by_directive, all, local };

// Copies the arguments after CONFIG GET or SET, for use on the control thread.
Words arguments_of(const CommandContext& context) {
  const Args args = context.args.subspan(kArgumentsBegin);
  return {args.begin(), args.end()};
}

bool ends_with_nodes(const Words& words) {
  return words.size() > 2 && same_name(words[words.size() - 2], "NODES");
}

// Removes the option NODES from the words. Returns nothing if it is malformed.
std::optional<Nodes> take_nodes(Words& words) {
  if (!ends_with_nodes(words)) return Nodes::by_directive;
  const bool all = same_name(words.back(), "ALL");
  if (!all && !same_name(words.back(), "LOCAL")) return std::nullopt;
  words.resize(words.size() - 2);
  if (ends_with_nodes(words)) return std::nullopt;
  return all ? Nodes::all : Nodes::local;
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

// Returns those changes that the cluster stores as directives.
Words cluster_wide_changes(const Settings& settings, const Words& words) {
  Words changes;
  for (size_t i = 0; i < words.size(); i += 2) {
    if (settings.shared_texts({&words[i], 1}).empty()) continue;
    changes.push_back(words[i]);
    changes.push_back(words[i + 1]);
  }
  return changes;
}

// Returns the new value of requirepass if it belongs into the stored rules of the default user.
// In a cluster that includes an unchanged value, since another node may have changed the rules.
std::optional<std::string> new_password(ShardEnv& env, const Words& words, Nodes nodes) {
  const bool creates_rules = acts_as_one_server(env) && nodes != Nodes::local;
  if (!creates_rules && !env.cluster().view().users()->contains(kDefaultUser)) return std::nullopt;
  for (size_t i = 0; i < words.size(); i += 2) {
    const bool changes = env.clustered() || words[i + 1] != env.settings().password;
    if (same_name(words[i], "requirepass") && changes) return words[i + 1];
  }
  return std::nullopt;
}

// ConfigSet is a client's CONFIG SET without NODES LOCAL. It commits the password and the
// cluster-wide directives at a majority. This node's settings change within each commit, so they
// stay as they are without a majority. It then asks the other nodes whether they could follow.
//
// Thread: the shard's. The functions that it passes to the control thread have their own copies.
class ConfigSet : public std::enable_shared_from_this<ConfigSet> {
 public:
  ConfigSet(CommandContext& context, Words changes, Nodes nodes)
      : env_(context.env),
        changes_(std::move(changes)),
        password_(new_password(env_, changes_, nodes)),
        nodes_(nodes),
        finish_(context.defer()) {}

  void begin() {
    env_.control().executor().post([self = shared_from_this()]() mutable {
      ShardEnv& env = self->env_;
      Settings& settings = env.control().settings();
      self->cluster_wide_ = cluster_wide_changes(settings, self->changes_);
      const bool needs_commit = self->password_ || !self->cluster_wide_.empty();
      runtime::Status status = needs_commit ? runtime::Status() : change(settings, self->changes_);
      env.loop().post([self = std::move(self), status = std::move(status)] {
        if (!status) return self->fail(error_reply_of(status.error()));
        self->commit_password();
      });
    });
  }

 private:
  void commit_password() {
    if (!password_) return commit_directives();
    auto change_rules =
        [&env = env_, changes = changes_, password = *password_](
            const cluster::SharedTexts& users) -> runtime::Result<cluster::SharedTexts> {
      if (auto status = change(env.control().settings(), changes); !status)
        return std::unexpected(status.error());
      const auto user = users.find(kDefaultUser);
      std::string rules = user == users.end()
                              ? default_rules(password)
                              : rules_with_password(user->second, password, env.commands());
      return cluster::SharedTexts{{std::string(kDefaultUser), std::move(rules)}};
    };
    commit_texts(env_, cluster::TextKind::user, std::move(change_rules),
                 [self = shared_from_this()](const auto& texts) {
                   if (!texts) return self->fail(error_reply_of(texts.error()));
                   self->commit_directives();
                 });
  }

  // A lone node stores the values only for nodes that may join, so a full disk is no error there.
  void commit_directives() {
    if (cluster_wide_.empty()) return tell_other_nodes();
    const auto own_status = std::make_shared<std::optional<runtime::Status>>();
    auto change_texts = [&env = env_, changes = changes_, own_status](
                            const cluster::SharedTexts&) -> runtime::Result<cluster::SharedTexts> {
      Settings& settings = env.control().settings();
      const runtime::Status& status = own_status->emplace(change(settings, changes));
      if (!status) return std::unexpected(status.error());
      Words names;
      for (size_t i = 0; i < changes.size(); i += 2) names.push_back(changes[i]);
      return settings.shared_texts(names);
    };
    commit_texts(env_, cluster::TextKind::directive, std::move(change_texts),
                 [self = shared_from_this(), own_status](const auto& texts) {
                   if (texts) return self->tell_other_nodes();
                   if (self->env_.clustered() || !*own_status)
                     return self->fail(error_reply_of(texts.error()));
                   self->finish_([&](ReplyWriter& reply) { reply_status(reply, **own_status); });
                 });
  }

  void tell_other_nodes() {
    Words changes = nodes_ == Nodes::all ? changes_ : cluster_wide_;
    // The rules have only the digest, and CONFIG GET and CONFIG REWRITE need the password.
    if (password_ && nodes_ != Nodes::all) changes.append_range(Words{"requirepass", *password_});
    if (changes.empty()) return reply_after({});
    std::vector<std::string_view> command{"config", "set"};
    command.insert(command.end(), changes.begin(), changes.end());
    run_admin_command(env_, command)
        .then(std::bind_front(&ConfigSet::reply_after, shared_from_this()));
  }

  // A node that is down or silent receives the cluster-wide directives later, but no local ones.
  void reply_after(const NodeResponses& all) {
    const bool needs_all = nodes_ == Nodes::all && changes_.size() != cluster_wide_.size();
    NodeResponses responses = all;
    if (!needs_all) std::erase_if(responses, [](const NodeResponse& of) { return !of.body; });
    std::optional<std::string> failure = first_failure(env_, responses);
    const auto is_down = [](const auto& member) {
      return !member.responds() && !member.is_given_up;
    };
    if (!failure && needs_all && std::ranges::any_of(env_.cluster().view().members(), is_down))
      failure = "a node is down";
    if (failure) return fail("ERR CONFIG SET has not changed all nodes: " + *failure);
    finish_([](ReplyWriter& reply) { reply.ok(); });
  }

  void fail(const std::string& error) {
    finish_([&](ReplyWriter& reply) { reply.error(error); });
  }

  ShardEnv& env_;
  const Words changes_;
  const std::optional<std::string> password_;
  const Nodes nodes_;
  Finish finish_;
  Words cluster_wide_;  // the part of changes_ that the cluster stores as directives
};

// `scope` is the value of NODES that server::ConfigStore describes, or empty.
void set_on_this_node(CommandContext& context, Words changes, std::string_view scope) {
  if (!scope.empty()) {
    changes.emplace_back("NODES");
    changes.emplace_back(scope);
  }
  ask_control(
      context,
      [changes = std::move(changes)](ServerControl& control) {
        return change(control.settings(), changes);
      },
      &reply_status);
}

void config_get_command(CommandContext& context) {
  ask_control(
      context,
      [patterns = arguments_of(context)](ServerControl& control) {
        return matching(control.settings(), patterns);
      },
      [](ReplyWriter& reply, const Pairs& found) { write_text_map(reply, found); });
}

void config_set_command(CommandContext& context) {
  Words changes = arguments_of(context);
  const std::optional<Nodes> nodes = take_nodes(changes);
  if (changes.size() % 2 != 0 || !nodes) return context.reply.error(kSyntaxError);
  if (context.slots != nullptr) {
    // Only a node of 0.14.0 passes NODES ALL on. It commits fewer directives.
    return set_on_this_node(context, std::move(changes), nodes == Nodes::all ? "" : "OTHER");
  }
  if (nodes == Nodes::local) {
    if (!new_password(context.env, changes, *nodes))
      return set_on_this_node(context, std::move(changes), "LOCAL");
    return context.reply.error(
        "ERR CONFIG SET failed (possibly related to argument 'requirepass') - all nodes share the "
        "rules of the default user, so NODES LOCAL is not possible");
  }
  if (changes_quorum(context, changes)) return;
  std::make_shared<ConfigSet>(context, std::move(changes), *nodes)->begin();
}

void config_resetstat_command(CommandContext& context) {
  do_on_all_shards<ShardEngine>(context, [](ShardEngine& engine) {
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

// ---- the table's entries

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
    help_spec<kConfigHelp>("5.0.0"),
    CommandSpec("resetstat", 2, kAdmin | kNoScript | kLoading | kStale | kConstantTime, {},
                &config_resetstat_command, "", "2.0.0", "O(1)",
                "Sets the counters of INFO back to zero.", {.tips = kAllNodesSucceedTips}),
    CommandSpec("rewrite", 2, kAdmin | kNoScript | kLoading | kStale | kConstantTime, {},
                &config_rewrite_command, "", "2.8.0", "O(1)",
                "Updates the configuration file with the current settings.",
                {.tips = kAllNodesSucceedTips}),
    CommandSpec("set", -4, kAdmin | kNoScript | kLoading | kStale, {}, &config_set_command,
                "data(parameter value)* NODES=nodes<ALL|LOCAL>?", "2.0.0", "O(N) for N directives",
                "Changes directives without a restart.",
                {.tips = kAllNodesSucceedTips, .history = kConfigSetHistory, .everywhere = true}),
};

constexpr CommandSpec kConfigCommands[] = {
    container_spec("config", kConfigSubcommands, "2.0.0",
                   "Groups the commands that read and change the configuration."),
};

}  // namespace

void register_config_commands(CommandTable& table) {
  table.add(command_group::kServer, 0, kConfigCommands);
}

}  // namespace quorate::redis
