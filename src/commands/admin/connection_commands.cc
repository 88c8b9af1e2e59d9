// Commands about the connection itself; CLIENT is in client_commands.cc. They run on the
// connection's own shard. Source: Redis 7.2 networking.c, acl.c, server.c and db.c.
#include <limits>
#include <string>
#include <utility>

#include "quorate/acl/access_control.h"
#include "quorate/acl/acl_users.h"
#include "quorate/dispatch/listeners/subscriptions.h"
#include "quorate/dispatch/listeners/tracking.h"
#include "quorate/engine/arguments.h"
#include "quorate/engine/client_names.h"
#include "quorate/engine/shard_engine.h"
#include "quorate/engine/spec_forms.h"
#include "quorate/protocol/table/command_reply.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/protocol/table/spec_parts.h"

namespace quorate::redis {
namespace {

constexpr int64_t kNewestProtocol = 3;

// Returns false after writing an error reply.
bool authenticate(CommandContext& context, std::string_view name, std::string_view password) {
  const AclUsers& users = engine_of(context).users();
  auto user = users.find(name);
  if (user == nullptr || !user->accepts(password)) {
    engine_of(context).access().report(
        {.reason = "auth",
         .context = "toplevel",
         .object = std::string(context.args[0]),
         .user = std::string(name),
         .client = context.env.clients().describe(context.client->id)});
    context.reply.error("WRONGPASS invalid username-password pair or user is disabled.");
    return false;
  }
  users.log_in(*context.client, std::move(user));
  return true;
}

struct HelloOptions {
  bool authenticates = false, names = false;
  std::string_view user, password, name;
};

bool parse_hello(CommandContext& context, HelloOptions& options) {
  const Args args = context.args;
  for (size_t at = 2; at < args.size(); ++at) {
    const size_t left = args.size() - 1 - at;
    if (same_name(args[at], "AUTH") && left >= 2) {
      options.authenticates = true;
      options.user = args[at + 1];
      options.password = args[at + 2];
      at += 2;
    } else if (same_name(args[at], "SETNAME") && left >= 1) {
      options.names = true;
      options.name = args[++at];
      if (!is_client_name(options.name)) {
        context.reply.error(kBadClientName);
        return false;
      }
    } else {
      context.reply.error("ERR Syntax error in HELLO option '" + std::string(args[at]) + "'");
      return false;
    }
  }
  return true;
}

std::string_view mode_for(const CommandContext& context) {
  if (context.env.is_sentinel_for(*context.client)) return "sentinel";
  return context.env.control().info().cluster_enabled ? "cluster" : "standalone";
}

void reply_hello(CommandContext& context) {
  const ClientState& client = *context.client;
  ReplyWriter reply(context.reply.buffer(), client.protocol);
  const std::string& zone = context.env.settings().availability_zone;
  reply.map(zone.empty() ? 7 : 8);
  write_text(reply, "server", "redis");
  write_text(reply, "version", context.env.control().info().redis_version);
  write_number(reply, "proto", client.protocol);
  write_number(reply, "id", client.id);
  write_text(reply, "mode", mode_for(context));
  reply.bulk("role");
  const bool is_listed_as_replica =
      context.env.settings().redirects && listed_master(context.env.cluster().view()) != nullptr;
  reply.bulk(context.env.role().is_replica() || is_listed_as_replica ? "replica" : "master");
  reply.bulk("modules");
  reply_module_list(reply, context.env.commands());
  if (zone.empty()) return;
  write_text(reply, "availability_zone", zone);
}

void ping_command(CommandContext& context) {
  if (context.args.size() > 2) return reply_wrong_arity(context);
  if (context.client != nullptr && is_subscriber(*context.client) && !context.reply.resp3()) {
    context.reply.array(2);  // A subscriber expects the shape of a message.
    context.reply.bulk("pong");
    return context.reply.bulk(context.args.size() == 2 ? context.args[1] : std::string_view());
  }
  if (context.args.size() == 2) return context.reply.bulk(context.args[1]);
  context.reply.raw(reply::kPong);
}

void echo_command(CommandContext& context) { context.reply.bulk(context.args[1]); }

void quit_command(CommandContext& context) {
  context.client->close_after_reply = true;
  context.reply.ok();
}

void auth_command(CommandContext& context) {
  const Args args = context.args;
  if (args.size() > 3) return context.reply.error(kSyntaxError);
  if (args.size() == 2 && engine_of(context).users().default_user()->needs_no_password()) {
    return context.reply.error(
        "ERR AUTH <password> called without any password configured for the default user. Are you "
        "sure your configuration is correct?");
  }
  const std::string_view user = args.size() == 2 ? kDefaultUser : args[1];
  if (authenticate(context, user, args.back())) context.reply.ok();
}

void hello_command(CommandContext& context) {
  ClientState& client = *context.client;
  int64_t protocol = client.protocol;
  if (context.args.size() >= 2) {
    const auto version =
        integer_argument(context, 1, "ERR Protocol version is not an integer or out of range");
    if (!version) return;
    if (*version < 2 || *version > kNewestProtocol) {
      return context.reply.error("NOPROTO unsupported protocol version");
    }
    protocol = *version;
  }
  HelloOptions options;
  if (!parse_hello(context, options)) return;
  if (options.authenticates && !authenticate(context, options.user, options.password)) return;
  if (!client.authenticated) {
    return context.reply.error(
        "NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO "
        "<proto> AUTH <user> <pass> option can be used to authenticate the client and select the "
        "RESP protocol version at the same time");
  }
  if (options.names) client.name = options.name;
  client.protocol = static_cast<int>(protocol);
  reply_hello(context);
}

void select_command(CommandContext& context) {
  const auto index = integer_argument(context, 1);
  if (!index) return;
  if (*index < std::numeric_limits<int>::min() || *index > std::numeric_limits<int>::max()) {
    return context.reply.error(
        "ERR value is out of range, value must between -2147483648 and 2147483647");
  }
  if (*index < 0 || *index >= static_cast<int64_t>(context.env.settings().databases)) {
    return context.reply.error("ERR DB index is out of range");
  }
  ClientState& client = *context.client;
  const auto shown = static_cast<uint16_t>(*index);
  client.db = client.sees_stored ? shown : context.env.databases().stored(shown);
  context.reply.ok();
}

// The name and version of the client library stay, because the same library still uses the
// connection.
void reset_command(CommandContext& context) {
  ClientState& client = *context.client;
  client.db = context.env.databases().stored(uint16_t{0});
  client.protocol = 2;
  engine_of(context).users().begin(client);
  client.no_evict = client.no_touch = client.reads_replicas = client.asking = false;
  client.transaction = nullptr;
  client.watched.clear();
  engine_of(context).subscriptions().remove_all(client);
  engine_of(context).tracking().stop(client);
  client.quorums = {};
  client.replies = Replies::all;
  client.follows = false;
  client.name.clear();
  context.reply.simple("RESET");
}

// ---- the table's entries

constexpr HistoryEntry kAuthHistory[] = {
    {"6.0.0", "A username can precede the password."},
};

constexpr HistoryEntry kHelloHistory[] = {
    {"6.2.0", "Without `protover`, the connection keeps its protocol."},
};

constexpr CommandSpec kConnectionCommands[] = {
    CommandSpec("auth", -2, kNoScript | kLoading | kStale | kFast | kNoAuth | kAllowBusy, {},
                &auth_command, "username?@6.0.0 password", "1.0.0",
                "O(N) for a user with N passwords", "Logs this connection in as a user.",
                {.history = kAuthHistory}),
    CommandSpec("echo", 2, kLoading | kStale | kFast | kConstantTime, {}, &echo_command, "message",
                "1.0.0", "O(1)", "Replies with its argument."),
    CommandSpec(
        "hello", -1, kNoScript | kLoading | kStale | kFast | kNoAuth | kAllowBusy | kConstantTime,
        {}, &hello_command,
        "arguments(protover:integer AUTH=auth(username password)? SETNAME=clientname?)?", "6.0.0",
        "O(1)", "Selects the RESP version, optionally logs in, and describes the server.",
        {.history = kHelloHistory}),
    CommandSpec("ping", -1, kFast | kConstantTime, {}, &ping_command, "message?", "1.0.0", "O(1)",
                "Replies with PONG, or with its argument.", {.tips = kAllShardsSucceedTips}),
    CommandSpec("quit", -1,
                kNoScript | kLoading | kStale | kFast | kNoAuth | kAllowBusy | kConstantTime, {},
                &quit_command, "", "1.0.0", "O(1)", "Replies with OK and disconnects.",
                {.doc_flags = doc_flag::kDeprecated,
                 .deprecated_since = "7.2.0",
                 .replaced_by = "a disconnect by the client"}),
    CommandSpec("reset", 1,
                kNoScript | kLoading | kStale | kFast | kNoAuth | kAllowBusy | kConstantTime, {},
                &reset_command, "", "6.2.0", "O(1)",
                "Puts this connection back into its initial state."),
    CommandSpec("select", 2, kLoading | kStale | kFast | kConstantTime, {}, &select_command,
                "index:integer", "1.0.0", "O(1)", "Switches this connection to another database."),
};

}  // namespace

void register_connection_commands(CommandTable& table) {
  table.add(command_group::kConnection, acl_category::kConnection, kConnectionCommands);
}

}  // namespace quorate::redis
