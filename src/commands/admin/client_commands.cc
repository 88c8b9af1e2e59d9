// CLIENT and its subcommands. Source: Redis 7.2 networking.c.
#include <algorithm>
#include <array>
#include <fmt/format.h>
#include <iterator>
#include <numeric>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "quorate/dispatch/engine/arguments.h"
#include "quorate/dispatch/engine/client_names.h"
#include "quorate/dispatch/engine/shard_engine.h"
#include "quorate/dispatch/routing/node_requests.h"
#include "quorate/dispatch/session/client_line.h"
#include "quorate/dispatch/session/session_table.h"
#include "quorate/protocol/resp/reply_reader.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/protocol/table/spec_parts.h"

#include "commands/admin/client_filter.h"
#include "commands/admin/pause_commands.h"

namespace quorate::redis {
namespace {

// A client ID and its line of CLIENT LIST.
using ClientLine = std::pair<uint64_t, std::string>;
using ClientLines = std::vector<ClientLine>;

ClientLines lines_of(ShardEngine& engine, const ClientFilter& filter) {
  ClientLines lines;
  const uint64_t now_ms = engine.loop().clock().wall_ms();
  for (const auto& [id, session] : engine.sessions()) {
    if (filter.matches(engine, *session))
      lines.emplace_back(id, client_line(engine, *session, now_ms));
  }
  return lines;
}

// Collects the lines of the node's clients in the order of their IDs, and replies with text(lines).
void reply_lines(ShardEngine& here, Finish finish,
                 std::function<std::string(const ClientLines&)> text, const ClientFilter& filter) {
  here.on_every_shard<ClientLines>(
      [filter](ShardEngine& engine) { return lines_of(engine, filter); },
      [text = std::move(text),
       finish = std::make_shared<Finish>(std::move(finish))](std::vector<ClientLines> shards) {
        ClientLines all;
        for (ClientLines& lines : shards) std::ranges::move(lines, std::back_inserter(all));
        std::ranges::sort(all);
        (*finish)([&](ReplyWriter& reply) { reply.verbatim("txt", text(all)); });
      });
}

std::string all_lines(const ClientLines& lines) {
  std::string text;
  for (const auto& [id, line] : lines) text += line;
  return text;
}

std::string lines_with_ids(const std::vector<uint64_t>& ids, const ClientLines& lines) {
  std::string text;
  for (const uint64_t wanted : ids) {
    const auto at = std::ranges::lower_bound(lines, wanted, {}, &ClientLine::first);
    if (at != lines.end() && at->first == wanted) text += at->second;
  }
  return text;
}

// Runs a command with NODES ALL on the other nodes first, unless it comes from one.
void run_on_others_if(bool all_nodes, CommandContext& context, NodesResponded done) {
  if (!all_nodes || context.slots != nullptr) return done({});
  run_admin_command(context.engine, context.args, std::move(done));
}

// Each line ends with the field `node`. This node's clients come first.
void list_on_all_nodes(CommandContext& context, const ClientFilter& filter) {
  auto list_here = [&engine = context.engine, filter,
                    finish = context.defer()](const NodeResponses& responses) mutable {
    if (const auto failure = first_failure(engine, responses)) {
      return finish([&](ReplyWriter& reply) { reply.error("TRYAGAIN " + *failure); });
    }
    std::string others;
    for (const NodeResponse& response : responses) others += ReplyReader(*response.body).bulk();
    auto text = [&node = engine.control().info().node_id,
                 others = std::move(others)](const ClientLines& lines) {
      std::string own;
      for (const auto& [id, line] : lines) {
        own.append(line, 0, line.size() - 1).append(" node=").append(node).append("\n");
      }
      return own + others;
    };
    reply_lines(engine, std::move(finish), std::move(text), filter);
  };
  run_on_others_if(true, context, std::move(list_here));
}

// Returns the number of matching clients. The caller's own connection is closed after the reply.
int64_t kill_clients(ShardEngine& engine, const ClientFilter& filter, uint64_t caller) {
  std::vector<std::shared_ptr<Session>> found;
  for (const auto& [id, session] : engine.sessions()) {
    if (filter.matches(engine, *session)) found.push_back(session);
  }
  for (const auto& session : found) {
    if (session->client().id != caller) session->close();
  }
  return static_cast<int64_t>(found.size());
}

// Sets `flag` as the argument ON or OFF says.
void set_flag(CommandContext& context, bool& flag) {
  const bool on = same_name(context.args[2], "ON");
  if (!on && !same_name(context.args[2], "OFF")) return context.reply.error(kSyntaxError);
  flag = on;
  context.reply.ok();
}

constexpr std::array<std::string_view, 65> kClientHelp{
    "CLIENT <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
    "CACHING (YES|NO)",
    "    Enable/disable tracking of the keys for next command in OPTIN/OPTOUT modes.",
    "GETREDIR",
    "    Return the client ID we are redirecting to when tracking is enabled.",
    "GETNAME",
    "    Return the name of the current connection.",
    "ID",
    "    Return the ID of the current connection.",
    "INFO",
    "    Return information about the current client connection.",
    "KILL <ip:port>",
    "    Kill connection made from <ip:port>.",
    "KILL <option> <value> [<option> <value> [...]]",
    "    Kill connections. Options are:",
    "    * ADDR (<ip:port>|<unixsocket>:0)",
    "      Kill connections made from the specified address",
    "    * LADDR (<ip:port>|<unixsocket>:0)",
    "      Kill connections made to specified local address",
    "    * TYPE (NORMAL|MASTER|REPLICA|PUBSUB)",
    "      Kill connections by type.",
    "    * ID <client-id>, USER <username>, SKIPME (YES|NO)",
    "      Kill by id; by user; spare the current connection (default: yes).",
    "    * MAXAGE <seconds>",
    "      Kill connections that are at least this old.",
    "    * NAME, IP, DB, FLAGS, CAPA, LIB-NAME, LIB-VER, IDLE <value>",
    "      Kill connections with this property, or idle for this many seconds.",
    "    * NOT-<option> <value>",
    "      Spare the connections that match the option.",
    "    * NODES (ALL|LOCAL)",
    "      Kill connections on all nodes of the cluster, or on this one (default).",
    "LIST [options ...]",
    "    Return information about client connections. Options:",
    "    * TYPE (NORMAL|MASTER|REPLICA|PUBSUB)",
    "      Return clients of specified type.",
    "    * ID <id> [<id> ...]",
    "      Return clients of specified IDs only.",
    "    * NODES (ALL|LOCAL)",
    "      Return clients of all nodes of the cluster, or of this one (default).",
    "    * Any other option of KILL.",
    "PAUSE <timeout> [WRITE|ALL]",
    "    Suspend all, or just write, clients for <timeout> milliseconds.",
    "REPLY (ON|OFF|SKIP)",
    "    Control the replies sent to the current connection.",
    "SETNAME <name>",
    "    Assign the name <name> to the current connection.",
    "SETINFO <option> <value>",
    "    Set client meta attr. Options are:",
    "    * LIB-NAME: the client lib name.",
    "    * LIB-VER: the client lib version.",
    "NO-EVICT (ON|OFF)",
    "    Protect current client connection from eviction.",
    "NO-TOUCH (ON|OFF)",
    "    Will not touch LRU/LFU stats when this mode is on.",
    "TRACKING (ON|OFF) [REDIRECT <id>] [BCAST] [PREFIX <prefix> [...]]",
    "         [OPTIN] [OPTOUT] [NOLOOP]",
    "    Control server assisted client side caching.",
    "TRACKINGINFO",
    "    Report tracking status for the current connection.",
    "UNBLOCK <clientid> [TIMEOUT|ERROR]",
    "    Unblock the specified blocked client.",
    "UNPAUSE",
    "    Stop the current client pause, resuming traffic.",
    "HELP",
    "    Prints this help.",
};

// The only capability is "redirect". Only the filter CAPA uses it, because no node redirects
// clients to a master.
void client_capa_command(CommandContext& context) {
  for (const std::string_view name : context.args.subspan(2)) {
    if (same_name(name, "REDIRECT")) context.client->accepts_redirect = true;
  }
  context.reply.ok();
}

void client_getname_command(CommandContext& context) {
  if (context.client->name.empty()) return context.reply.null();
  context.reply.bulk(context.client->name);
}

void client_setname_command(CommandContext& context) {
  if (!is_client_name(context.args[2])) return context.reply.error(kBadClientName);
  context.client->name = context.args[2];
  context.reply.ok();
}

void client_id_command(CommandContext& context) {
  context.reply.integer(static_cast<int64_t>(context.client->id));
}

void client_info_command(CommandContext& context) {
  const auto session = context.engine.sessions().find(context.client->id);
  if (session == nullptr) return context.reply.null();  // It disconnected during EXEC.
  context.reply.verbatim("txt", client_line(context.engine, *session, context.now_ms()));
}

void client_kill_command(CommandContext& context) {
  const Args args = context.args;
  const bool by_address = args.size() == 3;
  const std::string_view address_options[] = {"ADDR", args[2], "SKIPME", "NO"};
  const auto parsed = ClientFilter::parse(
      context, by_address ? Args(address_options) : args.subspan(2), ClientFilter::Command::kill);
  if (!parsed) return context.reply.error(parsed.error());
  auto kill_here = [&here = context.engine, filter = *parsed, by_address, caller = context.client,
                    finish =
                        std::make_shared<Finish>(context.defer())](const NodeResponses& others) {
    const uint64_t id = caller == nullptr ? 0 : caller->id;  // There is none on other nodes.
    const auto session = here.sessions().find(id);
    const bool kills_caller = session != nullptr && filter.matches(here, *session);
    int64_t elsewhere = 0;
    for (const NodeResponse& other : others) {
      if (other.body) elsewhere += static_cast<int32_t>(ReplyReader(*other.body).number(':'));
    }
    here.on_every_shard<int64_t>(
        [filter, id](ShardEngine& engine) { return kill_clients(engine, filter, id); },
        [by_address, kills_caller, caller, elsewhere, finish,
         failure = first_failure(here, others)](const std::vector<int64_t>& killed) {
          const int64_t all = std::accumulate(killed.begin(), killed.end(), elsewhere);
          if (kills_caller) caller->close_after_reply = true;
          (*finish)([&](ReplyWriter& reply) {
            if (failure) return reply.error("UNCERTAIN some clients may be left: " + *failure);
            if (!by_address) return reply.integer(all);
            all == 0 ? reply.error("ERR No such client") : reply.ok();
          });
        });
  };
  run_on_others_if(parsed->all_nodes(), context, std::move(kill_here));
}

void client_list_command(CommandContext& context) {
  const auto filter =
      ClientFilter::parse(context, context.args.subspan(2), ClientFilter::Command::list);
  if (!filter) return context.reply.error(filter.error());
  if (filter->all_nodes()) return list_on_all_nodes(context, *filter);
  if (filter->ids().empty())
    return reply_lines(context.engine, context.defer(), all_lines, *filter);
  reply_lines(context.engine, context.defer(), std::bind_front(lines_with_ids, filter->ids()),
              *filter);
}

// Source: what redis-py, node-redis, Lettuce and go-redis send when they connect.
void client_maint_notifications_command(CommandContext& context) {
  if (!context.reply.resp3()) {
    return context.reply.error("ERR notifications need RESP3: send HELLO 3 before");
  }
  set_flag(context, context.client->follows);
}

void client_no_evict_command(CommandContext& context) {
  set_flag(context, context.client->no_evict);
}

void client_no_touch_command(CommandContext& context) {
  set_flag(context, context.client->no_touch);
}

// Only CLIENT REPLY ON gets a reply (Session::run_requests).
void client_reply_command(CommandContext& context) {
  ClientState& client = *context.client;
  const std::string_view mode = context.args[2];
  if (same_name(mode, "ON")) {
    client.replies = Replies::all;
    context.reply.ok();
  } else if (same_name(mode, "OFF")) {
    client.replies = Replies::none;
  } else if (same_name(mode, "SKIP")) {
    if (client.replies == Replies::all) client.replies = Replies::all_but_next;
  } else {
    context.reply.error(kSyntaxError);
  }
}

void client_setinfo_command(CommandContext& context) {
  const std::string_view option = context.args[2];
  const bool is_name = same_name(option, "LIB-NAME");
  if (!is_name && !same_name(option, "LIB-VER")) {
    return context.reply.error("ERR Unrecognized option '" + std::string(option) + "'");
  }
  if (!is_client_name(context.args[3])) {
    return context.reply.error("ERR " + std::string(option) +
                               " cannot contain spaces, newlines or special characters.");
  }
  (is_name ? context.client->library_name : context.client->library_version) = context.args[3];
  context.reply.ok();
}

void client_unblock_command(CommandContext& context) {
  const Args args = context.args;
  const bool as_error = args.size() == 4 && same_name(args[3], "ERROR");
  if (args.size() > 4 || (args.size() == 4 && !as_error && !same_name(args[3], "TIMEOUT"))) {
    return context.reply.error("ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR");
  }
  const auto id = integer_argument(context, 2);
  if (!id) return;
  context.engine.on_every_shard<bool>(
      [id = static_cast<uint64_t>(*id), as_error](ShardEngine& engine) {
        const auto session = engine.sessions().find(id);
        return session != nullptr && session->unblock_client(as_error);
      },
      [finish = std::make_shared<Finish>(context.defer())](const std::vector<bool>& unblocked) {
        const bool any = std::ranges::find(unblocked, true) != unblocked.end();
        (*finish)([&](ReplyWriter& reply) { reply.integer(any ? 1 : 0); });
      });
}

void client_help_command(CommandContext& context) {
  context.reply.array(kClientHelp.size());
  for (const std::string_view line : kClientHelp) context.reply.simple(line);
}

// ---- the table's entries

using command_flag::kAdmin;
using command_flag::kAllowBusy;
using command_flag::kConstantTime;
using command_flag::kLoading;
using command_flag::kNoScript;
using command_flag::kStale;

constexpr HistoryEntry kClientPauseHistory[] = {
    {"6.2.0", "`CLIENT PAUSE WRITE` mode added along with the `mode` option."},
};

constexpr HistoryEntry kClientListHistory[] = {
    {"2.8.12", "Added unique client `id` field."},
    {"5.0.0", "Added optional `TYPE` filter."},
    {"6.0.0", "Added `user` field."},
    {"6.2.0",
     "Added `argv-mem`, `tot-mem`, `laddr` and `redir` fields and the optional `ID` filter."},
    {"7.0.0", "Added `resp`, `multi-mem`, `rbs` and `rbp` fields."},
    {"7.0.3", "Added `ssub` field."},
    {"7.2.0", "Added `lib-name` and `lib-ver` fields."},
    {"7.4.0", "Added `watch` field."},
};

constexpr HistoryEntry kClientKillHistory[] = {
    {"2.8.12", "Added new filter format."},
    {"2.8.12", "`ID` option."},
    {"3.2.0", "Added `master` type in for `TYPE` option."},
    {"5.0.0",
     "Replaced `slave` `TYPE` with `replica`. `slave` still supported for backward compatibility."},
    {"6.2.0", "`LADDR` option."},
    {"7.4.0", "`MAXAGE` option."},
};

constexpr CommandSpec kClientSubcommands[] = {
    CommandSpec(
        "capa", -3, kNoScript | kLoading | kStale | command_flag::kAllowBusy | kConstantTime, {},
        &client_capa_command, "capability*", "8.0.0", "O(1)", "A client claims its capability."),
    CommandSpec("getname", 2, kNoScript | kLoading | kStale | kConstantTime, {},
                &client_getname_command, "", "2.6.9", "O(1)",
                "Returns the name of the connection."),
    CommandSpec("help", 2, kLoading | kStale | kConstantTime, {}, &client_help_command, "", "5.0.0",
                "O(1)", "Returns helpful text about the different subcommands."),
    CommandSpec("id", 2, kNoScript | kLoading | kStale | kConstantTime, {}, &client_id_command, "",
                "5.0.0", "O(1)", "Returns the unique client ID of the connection."),
    CommandSpec("info", 2, kNoScript | kLoading | kStale | kConstantTime, {}, &client_info_command,
                "", "6.2.0", "O(1)", "Returns information about the connection.",
                {.tips = kNondeterministicTips}),
    CommandSpec("kill", -3, kAdmin | kNoScript | kLoading | kStale, {}, &client_kill_command,
                "filter<old-format/ip:port|new-format<ID=client-id:integer?|"
                "TYPE=client-type<NORMAL|MASTER|PRIMARY|SLAVE|REPLICA|PUBSUB>?|USER=username?|"
                "ADDR=addr/ip:port?|LADDR=laddr/ip:port?|SKIPME=skipme<YES|NO>?|"
                "MAXAGE=maxage:integer?@7.4.0|"
                "IDLE=idle:integer?|NAME=name?|FLAGS=flags?|"
                "LIB-NAME=lib-name?|LIB-VER=lib-ver?|DB=db:integer?|"
                "CAPA=capa?|IP=ip?|NOT-ID=not-client-id:integer?|"
                "NOT-TYPE=not-client-type?|NOT-USER=not-username?|NOT-ADDR=not-addr?|"
                "NOT-LADDR=not-laddr?|NOT-NAME=not-name?|NOT-FLAGS=not-flags?|"
                "NOT-LIB-NAME=not-lib-name?|NOT-LIB-VER=not-lib-ver?|NOT-DB=not-db:integer?|"
                "NOT-CAPA=not-capa?|NOT-IP=not-ip?|"
                "NODES=nodes<ALL|LOCAL>?>*>",
                "2.4.0", "O(N) where N is the number of client connections",
                "Terminates open connections.",
                {.history = kClientKillHistory, .everywhere = true}),
    CommandSpec(
        "list", -2, kAdmin | kNoScript | kLoading | kStale, {}, &client_list_command,
        "TYPE=client-type<NORMAL|MASTER|REPLICA|PUBSUB>?@5.0.0 ID=client-id:integer?*@6.2.0 "
        "USER=username? ADDR=addr? LADDR=laddr? SKIPME=skipme<YES|NO>? MAXAGE=maxage:integer? "
        "IDLE=idle:integer? NAME=name? FLAGS=flags? LIB-NAME=lib-name? LIB-VER=lib-ver? "
        "DB=db:integer? CAPA=capa? IP=ip? NOT-ID=not-client-id:integer? NOT-TYPE=not-client-type? "
        "NOT-USER=not-username? NOT-ADDR=not-addr? NOT-LADDR=not-laddr? NOT-NAME=not-name? "
        "NOT-FLAGS=not-flags? NOT-LIB-NAME=not-lib-name? NOT-LIB-VER=not-lib-ver? "
        "NOT-DB=not-db:integer? NOT-CAPA=not-capa? NOT-IP=not-ip? NODES=nodes<ALL|LOCAL>?",
        "2.4.0", "O(N) where N is the number of client connections", "Lists open connections.",
        {.tips = kNondeterministicTips, .history = kClientListHistory, .everywhere = true}),
    CommandSpec("maint_notifications", -3, kNoScript | kLoading | kStale | kConstantTime, {},
                &client_maint_notifications_command, "enabled<ON|OFF> moving-endpoint-type=type?",
                "8.0.0", "O(1)",
                "Controls whether the connection is told when another node is to serve it."),
    CommandSpec("no-evict", 3, kAdmin | kNoScript | kLoading | kStale | kConstantTime, {},
                &client_no_evict_command, "enabled<ON|OFF>", "7.0.0", "O(1)",
                "Sets the client eviction mode of the connection."),
    CommandSpec(
        "no-touch", 3, kNoScript | kLoading | kStale | kConstantTime, {}, &client_no_touch_command,
        "enabled<ON|OFF>", "7.2.0", "O(1)",
        "Controls whether commands sent by the client affect the LRU/LFU of accessed keys."),
    CommandSpec("pause", -3, kAdmin | kNoScript | kLoading | kStale | kConstantTime, {},
                &client_pause_command, "timeout:integer mode<WRITE|ALL>?@6.2.0", "2.9.50", "O(1)",
                "Suspends commands processing.",
                {.history = kClientPauseHistory, .everywhere = true}),
    CommandSpec("reply", 3, kNoScript | kLoading | kStale | kConstantTime, {},
                &client_reply_command, "action<ON|OFF|SKIP>", "3.2.0", "O(1)",
                "Instructs the server whether to reply to commands."),
    CommandSpec("setinfo", 4, kNoScript | kLoading | kStale | kConstantTime, {},
                &client_setinfo_command, "attr<LIB-NAME=libname|LIB-VER=libver>", "7.2.0", "O(1)",
                "Sets information specific to the client or connection.",
                {.tips = kAllNodesSucceedTips}),
    CommandSpec("setname", 3, kNoScript | kLoading | kStale | kConstantTime, {},
                &client_setname_command, "connection-name", "2.6.9", "O(1)",
                "Sets the connection name.", {.tips = kAllNodesSucceedTips}),
    CommandSpec("unblock", -3, kAdmin | kNoScript | kLoading | kStale, {}, &client_unblock_command,
                "client-id:integer unblock-type<TIMEOUT|ERROR>?", "5.0.0",
                "O(log N) where N is the number of client connections",
                "Unblocks a client blocked by a blocking command from a different connection."),
    CommandSpec("unpause", 2, kAdmin | kNoScript | kLoading | kStale, {}, &client_unpause_command,
                "", "6.2.0", "O(N) Where N is the number of paused clients",
                "Resumes processing commands from paused clients.", {.everywhere = true}),
};

constexpr CommandSpec kClientCommands[] = {
    CommandSpec("client", -2, 0, {}, nullptr, "", "2.4.0", "Depends on subcommand.",
                "A container for client connection commands.", {.subcommands = kClientSubcommands}),
};

}  // namespace

void register_client_commands(CommandTable& table) {
  table.add(command_group::kConnection, acl_category::kConnection, kClientCommands);
}

}  // namespace quorate::redis
