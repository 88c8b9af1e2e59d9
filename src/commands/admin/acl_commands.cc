// ACL: the users of the whole cluster, and what they may do. Source: Redis 7.0 and 7.2 acl.c.
#include <algorithm>
#include <array>
#include <fmt/format.h>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "quorate/acl/access_control.h"
#include "quorate/acl/acl_log.h"
#include "quorate/acl/acl_text.h"
#include "quorate/acl/acl_users.h"
#include "quorate/cluster/imported_users.h"
#include "quorate/dispatch/routing/shared_definitions.h"
#include "quorate/engine/arguments.h"
#include "quorate/engine/ask_control.h"
#include "quorate/engine/ask_shards.h"
#include "quorate/engine/shard_engine.h"
#include "quorate/engine/spec_forms.h"
#include "quorate/object/hex.h"
#include "quorate/protocol/table/command_table.h"

#include "commands/generic/change_and_reply.h"

namespace quorate::redis {
namespace {

constexpr int64_t kPasswordBits = 256, kPasswordBitsMax = 4096;
constexpr size_t kLogEntriesShown = 10;

constexpr std::array<std::string_view, 24> kAclHelp{
    "CAT [<category>]",
    "    Name the commands of <category>. Without it, name the categories.",
    "DELUSER <username> [<username> ...]",
    "    Remove these users and disconnect their clients.",
    "DRYRUN <username> <command> [<arg> ...]",
    "    Check a command line against the user's permissions. Nothing is run.",
    "GETUSER <username>",
    "    Describe the user's flags, password hashes and permissions.",
    "GENPASS [<bits>]",
    "    Make a random hexadecimal password of <bits> bits (default: 256).",
    "LIST",
    "    Print each user as one line of an ACL file.",
    "LOAD",
    "    Replace all users with those that the ACL file defines.",
    "LOG [<count> | RESET]",
    "    List the latest denied commands and failed logins, or clear that list.",
    "SAVE",
    "    Write all users to the ACL file.",
    "SETUSER <username> <attribute> [<attribute> ...]",
    "    Apply rules to the user, who is created if necessary.",
    "USERS",
    "    Name every user.",
    "WHOAMI",
    "    Tell which user this connection is logged in as.",
};

// ---- changes

// Applies further rules to the user's rules. An error is the text that follows "ERR " in the reply.
runtime::Result<std::string> with_rules(const std::string& name, const std::string* rules,
                                        const std::vector<std::string>& further,
                                        const ShardEnv& env, bool all_channels) {
  AclUser user(name, all_channels);
  if (rules != nullptr) {
    auto known = user_of(name, *rules, env.commands());
    if (known) user = *std::move(known);
  }
  const std::vector<std::string_view> views(further.begin(), further.end());
  if (auto status = user.apply(views, env.commands()); !status) {
    return std::unexpected(status.error());
  }
  std::string text = user.text();
  if (text.size() > cluster::kTextBytesMax) return runtime::fail("a user has too many rules");
  return text;
}

bool is_user_name(std::string_view name) {
  return !name.empty() && name.size() <= cluster::kTextNameBytesMax &&
         name.find_first_of(std::string_view(" \t\n\v\f\r\0", 7)) == std::string_view::npos;
}

// Commits a change of users and replies OK, unless another member could not parse their rules.
void commit_rules(CommandContext& context, TextChange change) {
  auto checked = [change = std::move(change),
                  is_upgraded = can_share_database_rules(context.env.cluster().view())](
                     const cluster::SharedTexts& users) -> runtime::Result<cluster::SharedTexts> {
    auto changes = change(users);
    if (!changes || is_upgraded) return changes;
    return refuse_database_rules(*changes).transform([&changes] { return *changes; });
  };
  commit_texts(context, cluster::TextKind::user, std::move(checked), std::string(reply::kOk));
}

// ---- replies

// Only a user with rules about databases has that field, so that the reply for any other is
// Redis's.
void write_selector(ReplyWriter& reply, const AclSelector& selector, bool with_databases) {
  write_text(reply, "commands", selector.commands_text());
  write_text(reply, "keys", selector.keys_text());
  write_text(reply, "channels", selector.channels_text());
  if (!with_databases) return;
  write_text(reply, "databases",
             selector.databases().is_empty() ? "" : selector.databases().text());
}

std::string dry_run_text(const AclDenial& denial, const CommandSpec& spec, Args args) {
  const std::string_view object = args[denial.argument];
  switch (denial.reason) {
    case AclDenial::Reason::database:
      return fmt::format("access database {}", object);
    case AclDenial::Reason::key:
      return fmt::format("access the '{}' key", object);
    case AclDenial::Reason::channel:
      return fmt::format("access the '{}' channel", object);
    case AclDenial::Reason::command:
      break;
  }
  return fmt::format("run the '{}' command", spec.full_name);
}

void write_log_entry(ReplyWriter& reply, const AclLog::Entry& entry, uint64_t now_ms) {
  constexpr double kMsPerSecond = 1000;
  reply.map(10);
  write_number(reply, "count", entry.count);
  write_text(reply, "reason", entry.event.reason);
  write_text(reply, "context", entry.event.context);
  write_text(reply, "object", entry.event.object);
  write_text(reply, "username", entry.event.user);
  reply.bulk("age-seconds");
  reply.double_(static_cast<double>(now_ms - std::min(now_ms, entry.updated_ms)) / kMsPerSecond);
  write_text(reply, "client-info", entry.event.client);
  write_number(reply, "entry-id", entry.id);
  write_number(reply, "timestamp-created", entry.created_ms);
  write_number(reply, "timestamp-last-updated", entry.updated_ms);
}

// The members of a cluster keep all users anyway.
void mark_imported_user(CommandContext& context, const std::string& name) {
  if (engine_of(context).users().find(name) == nullptr)
    return context.reply.error("ERR no such user");
  if (!context.env.cluster().view().alone()) return context.reply.ok();
  change_and_reply(context, [name](const cluster::MemberList& members) {
    return std::vector{cluster::import_mark(members, name, true)};
  });
}

void acl_setuser_command(CommandContext& context) {
  const std::string name(context.args[2]);
  if (!is_user_name(name)) {
    return context.reply.error("ERR Usernames can't contain spaces or null characters");
  }
  const Args rules = context.args.subspan(3);
  if (rules.size() == 1 && rules[0] == cluster::kImportedUserRule)
    return mark_imported_user(context, name);
  // This runs on the control thread, which serialises all changes of users.
  auto change = [name, &env = context.env,
                 rules = std::vector<std::string>(rules.begin(), rules.end()),
                 all_channels = context.env.settings().all_channels,
                 normally = default_rules(context.env.settings().password)](
                    const cluster::SharedTexts& users) -> runtime::Result<cluster::SharedTexts> {
    const auto known = users.find(name);
    const std::string* now = known == users.end() ? nullptr : &known->second;
    if (now == nullptr && name == kDefaultUser) now = &normally;
    auto changed = with_rules(name, now, rules, env, all_channels);
    if (!changed) return std::unexpected(changed.error());
    for (const std::string& rule : rules) {
      if (rule.starts_with('>')) env.control().cluster().note_password(rule.substr(1));
    }
    return cluster::SharedTexts{{name, *std::move(changed)}};
  };
  commit_rules(context, std::move(change));
}

// The newest users may have one that this node has not heard of yet.
void acl_deluser_command(CommandContext& context) {
  const std::set<std::string> names(context.args.begin() + 2, context.args.end());
  if (names.contains(std::string(kDefaultUser))) {
    return context.reply.error("ERR The 'default' user cannot be removed");
  }
  const auto known = std::ranges::count_if(names, [&](const std::string& name) {
    return engine_of(context).users().find(name) != nullptr;
  });
  auto change = [names](const cluster::SharedTexts& users) {
    cluster::SharedTexts deleted;
    for (const std::string& name : names) {
      if (users.contains(name)) deleted.emplace(name, std::string());
    }
    return deleted;
  };
  commit_texts(context, cluster::TextKind::user, std::move(change),
               ":" + std::to_string(known) + "\r\n");
}

void acl_load_command(CommandContext& context) {
  auto change = [&env = context.env, all_channels = context.env.settings().all_channels](
                    const cluster::SharedTexts& users) -> runtime::Result<cluster::SharedTexts> {
    const auto lines = env.control().settings().read_users();
    if (!lines) return std::unexpected(lines.error());
    auto changes = read_users(*lines, "aclfile", all_channels, env.commands());
    // Users that are not in the file are deleted.
    if (changes) {
      for (const auto& [name, rules] : users) changes->emplace(name, std::string());
    }
    return changes;
  };
  commit_rules(context, std::move(change));
}

void acl_save_command(CommandContext& context) {
  cluster::SharedTexts users;
  for (const auto& [name, user] : engine_of(context).users().all())
    users.emplace(name, user->text());
  ask_control(
      context,
      [lines = user_lines(users)](ServerControl& control) {
        return control.settings().write_users(lines);
      },
      &reply_status);
}

void acl_whoami_command(CommandContext& context) {
  const ClientState* const client = context.client;
  const bool known = client != nullptr && client->user != nullptr;
  context.reply.bulk(known ? std::string_view(client->user->name()) : kDefaultUser);
}

void acl_users_command(CommandContext& context) {
  const auto& users = engine_of(context).users().all();
  context.reply.array(users.size());
  for (const auto& [name, user] : users) context.reply.bulk(name);
}

void acl_list_command(CommandContext& context) {
  const auto& users = engine_of(context).users().all();
  context.reply.array(users.size());
  for (const auto& [name, user] : users) context.reply.bulk("user " + name + " " + user->text());
}

void acl_getuser_command(CommandContext& context) {
  const auto user = engine_of(context).users().find(context.args[2]);
  if (user == nullptr) return context.reply.null();
  ReplyWriter& reply = context.reply;
  const bool with_databases = user->has_database_rules();
  const size_t selector_fields = with_databases ? 4 : 3;
  reply.map(3 + selector_fields);
  reply.bulk("flags");
  reply.set(user->needs_no_password() ? 2 : 1);
  reply.bulk(user->enabled() ? "on" : "off");
  if (user->needs_no_password()) reply.bulk("nopass");
  reply.bulk("passwords");
  write_text_array(reply, user->passwords());
  write_selector(reply, user->selectors().front(), with_databases);
  reply.bulk("selectors");
  reply.array(user->selectors().size() - 1);
  for (const AclSelector& selector : std::span(user->selectors()).subspan(1)) {
    reply.map(selector_fields);
    write_selector(reply, selector, with_databases);
  }
}

void acl_dryrun_command(CommandContext& context) {
  const auto user = engine_of(context).users().find(context.args[2]);
  if (user == nullptr) {
    return context.reply.error("ERR User '" + std::string(context.args[2]) + "' not found");
  }
  const Args args = context.args.subspan(3);
  const CommandSpec* const spec = context.env.commands().find(args);
  if (spec == nullptr) {
    return context.reply.error("ERR Command '" + std::string(args[0]) + "' not found");
  }
  if (!spec->arity_fits(args.size())) return context.reply.error(wrong_arity_text(*spec));
  const uint16_t db = context.env.databases().shown(context.db);
  const auto denial = user->denial(*spec, args, database_for_acl(engine_of(context), db));
  if (!denial) return context.reply.ok();
  context.reply.bulk(fmt::format("User {} has no permissions to {}", user->name(),
                                 dry_run_text(*denial, *spec, args)));
}

void acl_log_command(CommandContext& context) {
  if (context.args.size() > 3) return reply_wrong_subcommand(context, "ACL");
  size_t shown = kLogEntriesShown;
  if (context.args.size() == 3) {
    if (same_name(context.args[2], "RESET")) {
      return do_on_all_shards<ShardEngine>(
          context, [](ShardEngine& engine) { engine.access().log().clear(); });
    }
    const auto count = integer_argument(context, 2);
    if (!count) return;
    shown = static_cast<size_t>(std::max<int64_t>(*count, 0));
  }
  reply_from_shards<AclLog::Entries, ShardEngine>(
      context, [](ShardEngine& engine) { return engine.access().log().entries(); },
      [shown, now_ms = context.now_ms()](ReplyWriter& reply, const auto& shards) {
        const AclLog::Entries& entries = shards[0];
        const size_t count = std::min(shown, entries.size());
        reply.array(count);
        for (size_t i = 0; i < count; ++i) write_log_entry(reply, entries[i], now_ms);
      });
}

void acl_cat_command(CommandContext& context) {
  if (context.args.size() > 3) return reply_wrong_subcommand(context, "ACL");
  const auto categories = acl_category_names();
  if (context.args.size() == 2) {
    context.reply.array(categories.size());
    for (const NamedBit& category : categories) context.reply.bulk(category.name);
    return;
  }
  const auto category = acl_category_by_name(context.args[2]);
  if (!category) {
    return context.reply.error("ERR Unknown category '" + std::string(context.args[2]) + "'");
  }
  std::vector<std::string_view> names;
  const auto add = [&](const CommandSpec& spec) {
    if ((spec.categories & *category) != 0) names.push_back(spec.full_name);
  };
  for (const CommandSpec& spec : context.env.commands().commands()) {
    if (spec.subcommands.empty()) add(spec);
    std::ranges::for_each(spec.subcommands, add);
  }
  write_text_array(context.reply, names);
}

void acl_genpass_command(CommandContext& context) {
  int64_t bits = kPasswordBits;
  if (context.args.size() > 2) {
    const auto wanted = integer_argument(context, 2);
    if (!wanted) return;
    if (*wanted <= 0 || *wanted > kPasswordBitsMax) {
      return context.reply.error(
          "ERR ACL GENPASS argument must be the number of bits for the output password, a "
          "positive number up to 4096");
    }
    bits = *wanted;
  }
  const auto digits = static_cast<size_t>((bits + 3) / 4);
  std::vector<unsigned char> bytes((digits + 1) / 2);
  context.env.random().fill(bytes);
  context.reply.bulk(object::to_hex(bytes).substr(0, digits));
}

// ---- the table's entries

constexpr Bits kOfAnyone = kNoScript | kLoading | kStale;

constexpr std::string_view kPerUser = "O(N) for N users";

constexpr HistoryEntry kGetUserHistory[] = {
    {"6.2.0", "Permissions also cover channels."},
    {"7.0.0", "The reply includes selectors, and shows key and channel permissions as rules."},
};

constexpr HistoryEntry kLogHistory[] = {
    {"7.2.0", "Each entry has an ID and the times of its first and last occurrence."},
};

constexpr HistoryEntry kSetUserHistory[] = {
    {"6.2.0", "Permissions also cover channels."},
    {"7.0.0", "Rules can define selectors, and grant reads and writes of keys separately."},
};

constexpr CommandSpec kAclSubcommands[] = {
    CommandSpec("cat", -2, kOfAnyone | kConstantTime, {}, &acl_cat_command, "category?", "6.0.0",
                "O(1)", "Names the commands of one ACL category, or else all categories."),
    CommandSpec("deluser", -3, kAdmin | kOfAnyone | kConstantTime, {}, &acl_deluser_command,
                "username*", "6.0.0", "O(1) per username",
                "Removes users and disconnects the clients that are logged in as them."),
    CommandSpec("dryrun", -4, kAdmin | kOfAnyone | kConstantTime, {}, &acl_dryrun_command,
                "username command arg?*", "7.0.0", "O(1)",
                "Checks a command line against a user's permissions, and runs nothing."),
    CommandSpec("genpass", -2, kOfAnyone | kConstantTime, {}, &acl_genpass_command, "bits:integer?",
                "6.0.0", "O(1)", "Returns random hexadecimal digits for use as a password."),
    CommandSpec("getuser", 3, kAdmin | kOfAnyone, {}, &acl_getuser_command, "username", "6.0.0",
                "O(N) for a user with N passwords and rules",
                "Describes one user's flags, password hashes and permissions.",
                {.history = kGetUserHistory}),
    help_spec<kAclHelp>("6.0.0"),
    CommandSpec("list", 2, kAdmin | kOfAnyone, {}, &acl_list_command, "", "6.0.0", kPerUser,
                "Returns each user as one line of an ACL file."),
    CommandSpec("load", 2, kAdmin | kOfAnyone, {}, &acl_load_command, "", "6.0.0", kPerUser,
                "Replaces all users with those in the ACL file."),
    CommandSpec("log", -2, kAdmin | kOfAnyone, {}, &acl_log_command,
                "operation<count:integer|RESET>?", "6.0.0", "O(N) for N returned entries",
                "Returns or clears the record of denied commands and failed logins.",
                {.history = kLogHistory}),
    CommandSpec("save", 2, kAdmin | kOfAnyone, {}, &acl_save_command, "", "6.0.0", kPerUser,
                "Writes all users to the ACL file."),
    CommandSpec("setuser", -3, kAdmin | kOfAnyone, {}, &acl_setuser_command, "username rule?*",
                "6.0.0", "O(N) for N rules",
                "Applies rules to a user, who is created if necessary.",
                {.history = kSetUserHistory}),
    CommandSpec("users", 2, kAdmin | kOfAnyone, {}, &acl_users_command, "", "6.0.0", kPerUser,
                "Returns every username."),
    CommandSpec("whoami", 2, kOfAnyone | kConstantTime, {}, &acl_whoami_command, "", "6.0.0",
                "O(1)", "Tells which user this connection is logged in as."),
};

constexpr CommandSpec kAclCommands[] = {
    container_spec("acl", kAclSubcommands, "6.0.0",
                   "Groups the commands that manage users and permissions."),
};

}  // namespace

void register_acl_commands(CommandTable& table) {
  table.add(command_group::kServer, 0, kAclCommands);
}

}  // namespace quorate::redis
