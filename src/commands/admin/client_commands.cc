// CLIENT and its subcommands. Source: Redis 7.2 networking.c.
#include <algorithm>
#include <array>
#include <iterator>
#include <numeric>
#include <string>
#include <utility>
#include <vector>

#include "quorate/dispatch/routing/node_requests.h"
#include "quorate/engine/arguments.h"
#include "quorate/engine/ask_shards.h"
#include "quorate/engine/client_names.h"
#include "quorate/engine/shard_engine.h"
#include "quorate/engine/spec_forms.h"
#include "quorate/protocol/resp/reply_reader.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/protocol/table/spec_parts.h"
#include "quorate/session/client_line.h"
#include "quorate/session/session_table.h"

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

// Runs a command for all nodes on the other nodes first, unless it comes from one.
NodeCalls run_on_others_if(bool all_nodes, CommandContext& context) {
  if (!all_nodes || context.slots != nullptr) return {};
  return run_admin_command(context.env, context.args);
}

// Each line ends with the field `node`. This node's clients come first.
void list_on_all_nodes(CommandContext& context, const ClientFilter& filter) {
  auto list_here = [&engine = engine_of(context), filter,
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
  run_on_others_if(true, context).then(std::move(list_here));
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

constexpr std::array<std::string_view, 62> kClientHelp{
    "CACHING (YES|NO)",
    "    Opt the next command in to (OPTIN) or out of (OPTOUT) key tracking.",
    "GETREDIR",
    "    Tell which client receives this connection's invalidation messages.",
    "GETNAME",
    "    Show what SETNAME has set.",
    "ID",
    "    Show the number that identifies this connection.",
    "INFO",
    "    Show this connection's line of CLIENT LIST.",
    "KILL <ip:port>",
    "    Disconnect the client that has this address.",
    "KILL <option> <value> [<option> <value> [...]]",
    "    Disconnect the clients that match all of these filters:",
    "    * ADDR (<ip:port>|<unixsocket>:0)",
    "      The client's end of the connection has this address.",
    "    * LADDR (<ip:port>|<unixsocket>:0)",
    "      The server's end of the connection has this address.",
    "    * TYPE (NORMAL|MASTER|REPLICA|PUBSUB)",
    "      The client is of this kind.",
    "    * ID <client-id>, USER <username>, SKIPME (YES|NO)",
    "      The client has this ID; is this user; is not the caller (default: yes).",
    "    * MAXAGE <seconds>",
    "      The connection is at least this old.",
    "    * NAME, IP, DB, FLAGS, CAPA, LIB-NAME, LIB-VER, IDLE <value>",
    "      The client has this property, or has been idle for this many seconds.",
    "    * NOT-<option> <value>",
    "      The client does not match the option.",
    "    * NODES (ALL|LOCAL)",
    "      The client is on any node of the cluster (default), or on this one.",
    "LIST [options ...]",
    "    Describe the connected clients, one on each line. These filters select them:",
    "    * TYPE (NORMAL|MASTER|REPLICA|PUBSUB)",
    "      The client is of this kind.",
    "    * ID <id> [<id> ...]",
    "      The client has one of these IDs.",
    "    * NODES (ALL|LOCAL)",
    "      The client is on any node of the cluster, or on this one (default).",
    "    * Any other option of KILL.",
    "PAUSE <timeout> [WRITE|ALL]",
    "    Delay writes or all commands (default) until <timeout> milliseconds have passed.",
    "REPLY (ON|OFF|SKIP)",
    "    Turn replies on or off, or skip the reply to the next command.",
    "SETNAME <name>",
    "    Label this connection for CLIENT LIST.",
    "SETINFO <option> <value>",
    "    Record which client library uses this connection:",
    "    * LIB-NAME: its name.",
    "    * LIB-VER: its version.",
    "NO-EVICT (ON|OFF)",
    "    While on, client eviction spares this connection.",
    "NO-TOUCH (ON|OFF)",
    "    While on, this connection's commands do not count as uses of a key for LRU and LFU.",
    "TRACKING (ON|OFF) [REDIRECT <id>] [BCAST] [PREFIX <prefix> [...]]",
    "         [OPTIN] [OPTOUT] [NOLOOP]",
    "    Turn invalidation messages for a client-side cache on or off.",
    "TRACKINGINFO",
    "    Show this connection's tracking mode, redirection and prefixes.",
    "UNBLOCK <clientid> [TIMEOUT|ERROR]",
    "    End a client's blocking command as a timeout would (default), or with an error.",
    "UNPAUSE",
    "    End a PAUSE early.",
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
  const auto session = engine_of(context).sessions().find(context.client->id);
  if (session == nullptr) return context.reply.null();  // It disconnected during EXEC.
  context.reply.verbatim("txt", client_line(engine_of(context), *session, context.now_ms()));
}

// `caller` is null if the command has come from another node.
runtime::Async<void> kill_after(NodeCalls calls, ShardEngine& engine, ClientFilter filter,
                                bool by_address, ClientState* caller, Finish finish) {
  const NodeResponses others = co_await calls.all();
  const uint64_t id = caller == nullptr ? 0 : caller->id;
  const auto session = engine.sessions().find(id);
  const bool kills_caller =
      caller != nullptr && session != nullptr && filter.matches(engine, *session);
  const auto kill = [filter, id](ShardEngine& each) { return kill_clients(each, filter, id); };
  const std::vector<int64_t> killed = co_await ask_shards<int64_t>(engine, kill);
  int64_t all = std::reduce(killed.begin(), killed.end());
  for (const NodeResponse& other : others)
    all += static_cast<int32_t>(ReplyReader(other.bytes()).number(':'));
  if (kills_caller) caller->close_after_reply = true;
  finish([&](ReplyWriter& reply) {
    if (const auto failure = first_failure(engine, others))
      return reply.error("UNCERTAIN some clients may still be connected: " + *failure);
    if (!by_address) return reply.integer(all);
    if (all == 0) return reply.error("ERR No such client");
    reply.ok();
  });
}

void client_kill_command(CommandContext& context) {
  const Args args = context.args;
  const bool by_address = args.size() == 3;
  const std::string_view address_options[] = {"ADDR", args[2], "SKIPME", "NO"};
  const auto parsed = ClientFilter::parse(context, engine_of(context).users(),
                                          by_address ? Args(address_options) : args.subspan(2),
                                          ClientFilter::Command::kill);
  if (!parsed) return context.reply.error(parsed.error());
  const bool is_cluster_wide = !by_address && acts_as_one_server(engine_of(context));
  const NodeCalls calls = run_on_others_if(parsed->all_nodes().value_or(is_cluster_wide), context);
  context.env.coroutines().start(
      kill_after(calls, engine_of(context), *parsed, by_address, context.client, context.defer()));
}

void client_list_command(CommandContext& context) {
  const auto filter = ClientFilter::parse(context, engine_of(context).users(),
                                          context.args.subspan(2), ClientFilter::Command::list);
  if (!filter) return context.reply.error(filter.error());
  if (filter->all_nodes().value_or(false)) return list_on_all_nodes(context, *filter);
  if (filter->ids().empty())
    return reply_lines(engine_of(context), context.defer(), all_lines, *filter);
  reply_lines(engine_of(context), context.defer(), std::bind_front(lines_with_ids, filter->ids()),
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
  engine_of(context).on_every_shard<bool>(
      [id = static_cast<uint64_t>(*id), as_error](ShardEngine& engine) {
        const auto session = engine.sessions().find(id);
        return session != nullptr && session->unblock_client(as_error);
      },
      [&here = engine_of(context), id = std::string(args[2]), as_error,
       asks_others = context.slots == nullptr,
       finish = std::make_shared<Finish>(context.defer())](const std::vector<bool>& unblocked) {
        const bool is_here = std::ranges::contains(unblocked, true);
        const auto send_reply = [finish, is_here](const NodeResponses& others) {
          const auto has_unblocked = [](const NodeResponse& of) { return of.body == ":1\r\n"; };
          const bool any = is_here || std::ranges::any_of(others, has_unblocked);
          (*finish)([&](ReplyWriter& reply) { reply.integer(any ? 1 : 0); });
        };
        if (is_here || !asks_others) return send_reply({});
        const std::string_view command[] = {"client", "unblock", id,
                                            as_error ? "ERROR" : "TIMEOUT"};
        run_admin_command(here, command).then(send_reply);
      });
}

// ---- the table's entries

constexpr HistoryEntry kClientPauseHistory[] = {
    {"6.2.0", "A pause can be limited to writes."},
};

constexpr HistoryEntry kClientListHistory[] = {
    {"2.8.12", "Each line has `id`."},
    {"5.0.0", "`TYPE` selects clients by kind."},
    {"6.0.0", "Each line has `user`."},
    {"6.2.0",
     "`ID` selects clients, and each line has `laddr`, `redir`, `argv-mem` and `tot-mem`."},
    {"7.0.0", "Each line has `rbs`, `rbp`, `multi-mem` and `resp`."},
    {"7.0.3", "Each line has `ssub`."},
    {"7.2.0", "Each line has `lib-name` and `lib-ver`."},
    {"7.4.0", "Each line has `watch`."},
};

constexpr HistoryEntry kClientKillHistory[] = {
    {"2.8.12", "Clients can be selected by pairs of option and value."},
    {"2.8.12", "`ID` selects one client."},
    {"3.2.0", "`TYPE` accepts `master`."},
    {"5.0.0", "`TYPE` accepts `replica` as the preferred name of `slave`."},
    {"6.2.0", "`LADDR` selects clients by the server's address."},
    {"7.4.0", "`MAXAGE` selects clients by age."},
};

constexpr CommandSpec kClientSubcommands[] = {
    CommandSpec("capa", -3,
                kNoScript | kLoading | kStale | command_flag::kAllowBusy | kConstantTime, {},
                &client_capa_command, "capability*", "8.0.0", "O(1)",
                "Records which optional features the client supports."),
    CommandSpec("getname", 2, kNoScript | kLoading | kStale | kConstantTime, {},
                &client_getname_command, "", "2.6.9", "O(1)",
                "Returns what CLIENT SETNAME has set."),
    help_spec<kClientHelp>("5.0.0"),
    CommandSpec("id", 2, kNoScript | kLoading | kStale | kConstantTime, {}, &client_id_command, "",
                "5.0.0", "O(1)", "Returns the number that identifies this connection."),
    CommandSpec("info", 2, kNoScript | kLoading | kStale | kConstantTime, {}, &client_info_command,
                "", "6.2.0", "O(1)", "Returns this connection's line of CLIENT LIST.",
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
                "2.4.0", "O(N) for N connected clients",
                "Disconnects the clients that match the filters.",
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
        "2.4.0", "O(N) for N connected clients",
        "Describes the connected clients, one on each line.",
        {.tips = kNondeterministicTips, .history = kClientListHistory, .everywhere = true}),
    CommandSpec("maint_notifications", -3, kNoScript | kLoading | kStale | kConstantTime, {},
                &client_maint_notifications_command, "enabled<ON|OFF> moving-endpoint-type=type?",
                "8.0.0", "O(1)",
                "Controls whether the connection is told when another node is to serve it."),
    CommandSpec("no-evict", 3, kAdmin | kNoScript | kLoading | kStale | kConstantTime, {},
                &client_no_evict_command, "enabled<ON|OFF>", "7.0.0", "O(1)",
                "Exempts this connection from client eviction, or ends the exemption."),
    CommandSpec("no-touch", 3, kNoScript | kLoading | kStale | kConstantTime, {},
                &client_no_touch_command, "enabled<ON|OFF>", "7.2.0", "O(1)",
                "Stops or resumes updating LRU and LFU data for this connection's reads."),
    CommandSpec("pause", -3, kAdmin | kNoScript | kLoading | kStale | kConstantTime, {},
                &client_pause_command, "timeout:integer mode<WRITE|ALL>?@6.2.0", "2.9.50", "O(1)",
                "Delays all commands, or only writes, for a given time.",
                {.history = kClientPauseHistory, .everywhere = true}),
    CommandSpec("reply", 3, kNoScript | kLoading | kStale | kConstantTime, {},
                &client_reply_command, "action<ON|OFF|SKIP>", "3.2.0", "O(1)",
                "Turns replies on this connection on or off, or skips one."),
    CommandSpec("setinfo", 4, kNoScript | kLoading | kStale | kConstantTime, {},
                &client_setinfo_command, "attr<LIB-NAME=libname|LIB-VER=libver>", "7.2.0", "O(1)",
                "Records the name or version of the client library.",
                {.tips = kAllNodesSucceedTips}),
    CommandSpec("setname", 3, kNoScript | kLoading | kStale | kConstantTime, {},
                &client_setname_command, "connection-name", "2.6.9", "O(1)",
                "Labels this connection for CLIENT LIST.", {.tips = kAllNodesSucceedTips}),
    CommandSpec("unblock", -3, kAdmin | kNoScript | kLoading | kStale, {}, &client_unblock_command,
                "client-id:integer unblock-type<TIMEOUT|ERROR>?", "5.0.0", "O(T) for T threads",
                "Ends the wait of another client's blocking command.", {.everywhere = true}),
    CommandSpec("unpause", 2, kAdmin | kNoScript | kLoading | kStale, {}, &client_unpause_command,
                "", "6.2.0", "O(N) for N waiting clients", "Ends a CLIENT PAUSE early.",
                {.everywhere = true}),
};

constexpr CommandSpec kClientCommands[] = {
    container_spec("client", kClientSubcommands, "2.4.0",
                   "Groups the commands that inspect and control connections."),
};

}  // namespace

void register_client_commands(CommandTable& table) {
  table.add(command_group::kConnection, acl_category::kConnection, kClientCommands);
}

}  // namespace quorate::redis
