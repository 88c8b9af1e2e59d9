// CLUSTER and its subcommands. Queries read the shard's ClusterView, and changes run on the control
// thread. Source: Redis 7.2 cluster.c.
#include "commands/admin/cluster_commands.h"

#include <algorithm>
#include <array>
#include <fmt/format.h>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "quorate/engine/arguments.h"
#include "quorate/engine/ask_control.h"
#include "quorate/engine/ask_shards.h"
#include "quorate/engine/cluster_admin.h"
#include "quorate/engine/cluster_mode.h"
#include "quorate/engine/cluster_replies.h"
#include "quorate/engine/key_walk.h"
#include "quorate/engine/shard_env.h"
#include "quorate/engine/spec_forms.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/protocol/table/spec_parts.h"
#include "quorate/runtime/connector.h"
#include "quorate/runtime/words.h"

#include "commands/admin/reconfiguration_commands.h"

namespace quorate::redis {
namespace {

using cluster::ClusterView;

constexpr int64_t kPeerPortOffset = 10'000;
constexpr int64_t kPortMax = 65'535;

constexpr std::array<std::string_view, 29> kClusterHelp{
    "COUNTKEYSINSLOT <slot>",
    "    Count the keys that belong to <slot>.",
    "FORGET <node-id> [<node-id> ...] [FORCE]",
    "    Take those nodes off the member list. Without FORCE that needs a majority.",
    "GETKEYSINSLOT <slot> <count>",
    "    List up to <count> keys of <slot>.",
    "INFO",
    "    Report the cluster's health and size as this node sees them.",
    "KEYSLOT <key>",
    "    Compute the slot to which <key> belongs.",
    "MEET <ip> <port> [<bus-port>]",
    "    Join this node and the node at that address into one cluster.",
    "MYID",
    "    Show this node's ID.",
    "MYSHARDID",
    "    The same as MYID.",
    "NODES",
    "    Describe every member in one line with these columns:",
    "    <id> <ip:port> <flags> <master> <pings> <pongs> <epoch> <link> <slot> ...",
    "REPLICAS <node-id>",
    "    List the replicas of a single coordinator. Any other node has none.",
    "SLOTS",
    "    List the slot ranges, each with the addresses and IDs of the nodes that serve it.",
    "SHARDS",
    "    Describe the nodes as shards, each with its slot ranges.",
    "LINKS",
    "    Describe this node's connections with other nodes.",
    "SAVECONFIG",
    "    Do nothing, because the member list is saved whenever it changes.",
};

constexpr std::string_view kSlotsFollow = "slots are assigned automatically from the member list";
constexpr std::string_view kNoRoles = "no node is a replica of another as a whole";
constexpr std::string_view kNoConfigEpochs = "there are no config epochs";
constexpr std::string_view kUseForget =
    "CLUSTER FORGET at another member removes a node from its cluster";

using Make = ClusterReplies::Text (ClusterReplies::*)(const ClusterReplies::Requester&) const;

// Writes an error reply unless the node presents itself as a cluster. A lone node does not, because
// clients would then restrict their multi-key commands and use only database 0.
bool is_cluster(CommandContext& context) {
  const bool is = is_in_cluster_mode(context.env);
  if (!is) context.reply.error("ERR This instance has cluster support disabled");
  return is;
}

void set_of_cluster(CommandContext& context, bool& flag, bool value) {
  if (!is_cluster(context)) return;
  flag = value;
  context.reply.ok();
}

ClusterReplies::Requester requester_of(const CommandContext& context) {
  return {context.reply.resp3(), context.client->encrypted, ip_part(context.client->local_address),
          context.env.settings().redirects, context.env.settings().endpoint_type};
}

void reply_shared(CommandContext& context, Make make) {
  if (!is_cluster(context)) return;
  context.reply.raw(*(context.env.cluster().*make)(requester_of(context)));
}

std::string info_text(const ClusterView& view, const ClusterTraffic& traffic) {
  // The number of slots, by the liveness of their leader.
  std::array<unsigned, static_cast<size_t>(cluster::Liveness::dead) + 1> slots{};
  std::set<ClusterView::Place> leaders;
  for (unsigned slot = 0; slot < object::kSlots; ++slot) {
    const auto place = view.leader(static_cast<uint16_t>(slot));
    if (place == ClusterView::kNobody) continue;
    ++slots[static_cast<size_t>(view.member(place).liveness)];
    leaders.insert(place);
  }
  uint32_t epoch = 0;
  for (const auto& node : view.members()) epoch = std::max(epoch, node.epoch);
  const bool own = view.self() != ClusterView::kNobody;
  const unsigned needed = std::max(view.quorum().read, view.quorum().write);
  const auto of = [&slots](cluster::Liveness state) { return slots[static_cast<size_t>(state)]; };
  const unsigned ok = of(cluster::Liveness::alive) + of(cluster::Liveness::returning) +
                      of(cluster::Liveness::impaired);
  const unsigned suspected = of(cluster::Liveness::suspected), dead = of(cluster::Liveness::dead);
  return fmt::format(
      "cluster_state:{}\r\ncluster_slots_assigned:{}\r\ncluster_slots_ok:{}\r\n"
      "cluster_slots_pfail:{}\r\ncluster_slots_fail:{}\r\ncluster_known_nodes:{}\r\n"
      "cluster_size:{}\r\ncluster_current_epoch:{}\r\ncluster_my_epoch:{}\r\n"
      "cluster_stats_messages_sent:{}\r\ncluster_stats_messages_received:{}\r\n"
      "total_cluster_links_buffer_limit_exceeded:0\r\n",
      view.healthy_members() >= needed ? "ok" : "fail", ok + suspected + dead, ok, suspected, dead,
      view.members().size(), leaders.size(), epoch, own ? view.member(view.self()).epoch : 0,
      traffic.messages_sent, traffic.messages_received);
}

// Runs `work` on the shard that owns the slot, and replies with its result.
template <class Result>
void on_slots_shard(CommandContext& context, uint16_t slot,
                    std::function<void(ShardEnv&, Continuation<Result>)> work,
                    std::function<void(ReplyWriter&, const Result&)> reply) {
  reply_from_shards<Result>(
      context,
      [slot, work = std::move(work)](ShardEnv& env, Continuation<Result> done) {
        if (!env.store().shape().owns(slot)) return done({});
        work(env, std::move(done));
      },
      [owner = context.env.scheduler().shard_of(slot), reply = std::move(reply)](
          ReplyWriter& to, const std::vector<Result>& results) { reply(to, results[owner]); });
}

uint64_t keys_in(ShardEnv& env, uint16_t db, uint16_t slot) {
  const storage::Table& table = env.store().table();
  return table.has_database(db) ? table.counts(db, slot).live : 0;
}

struct SlotKeys {
  std::vector<std::string> names;
  runtime::Status status;
};

void cluster_myid_command(CommandContext& context) {
  context.reply.bulk(context.env.control().info().node_id);
}

void cluster_info_command(CommandContext& context) {
  if (!is_cluster(context)) return;
  ask_control(
      context, [](ServerControl& control) { return control.cluster().traffic(); },
      [view = context.env.cluster().shared_view()](ReplyWriter& reply,
                                                   const ClusterTraffic& traffic) {
        reply.verbatim("txt", info_text(*view, traffic));
      });
}

void cluster_links_command(CommandContext& context) {
  ask_control(
      context, [](ServerControl& control) { return control.cluster().links(); },
      [](ReplyWriter& reply, const std::vector<ClusterLinkStats>& links) {
        reply.array(links.size());
        for (const ClusterLinkStats& link : links) {
          reply.map(6);
          write_text(reply, "direction", link.outgoing ? "to" : "from");
          write_text(reply, "node", object::node_id_text(link.node));
          write_number(reply, "create-time", link.created_ms);
          write_text(reply, "events", link.queued_bytes == 0 ? "r" : "rw");
          write_number(reply, "send-buffer-allocated", link.queued_bytes);
          write_number(reply, "send-buffer-used", link.queued_bytes);
        }
      });
}

void cluster_keyslot_command(CommandContext& context) {
  context.reply.integer(object::key_slot(context.args[2]));
}

void cluster_countkeysinslot_command(CommandContext& context) {
  const auto slot = integer_argument(context, 2);
  if (!slot) return;
  if (*slot < 0 || *slot >= object::kSlots) return context.reply.error("ERR Invalid slot");
  const auto wanted = static_cast<uint16_t>(*slot);
  on_slots_shard<uint64_t>(
      context, wanted,
      [db = context.db, wanted](ShardEnv& env, Continuation<uint64_t> done) {
        done(keys_in(env, db, wanted));
      },
      [](ReplyWriter& reply, const uint64_t& keys) { reply.integer(static_cast<int64_t>(keys)); });
}

void cluster_getkeysinslot_command(CommandContext& context) {
  const auto slot = integer_argument(context, 2);
  if (!slot) return;
  const auto count = integer_argument(context, 3);
  if (!count) return;
  if (*slot < 0 || *slot >= object::kSlots || *count < 0) {
    return context.reply.error("ERR Invalid slot or number of keys");
  }
  const auto wanted = static_cast<uint16_t>(*slot);
  on_slots_shard<SlotKeys>(
      context, wanted,
      [db = context.db, wanted, limit = static_cast<uint64_t>(*count)](
          ShardEnv& env, Continuation<SlotKeys> done) {
        const uint64_t most = std::min(limit, keys_in(env, db, wanted));
        if (most == 0) return done({});
        auto found = std::make_shared<SlotKeys>();
        KeyWalk::start(
            env, {db, slot_begin(wanted), most},
            [found, wanted, most](Position position, std::string_view name, storage::ElementType) {
              const bool fits = slot_of(position) == wanted && found->names.size() < most;
              if (fits) found->names.emplace_back(name);
            },
            [found, done = std::move(done)](const runtime::Result<Position>& reached) mutable {
              if (!reached) found->status = std::unexpected(reached.error());
              done(std::move(*found));
            });
      },
      [](ReplyWriter& reply, const SlotKeys& keys) {
        if (!keys.status) {
          return reply.error("ERR the keys could not be read from disk: " +
                             keys.status.error().message);
        }
        write_text_array(reply, keys.names);
      });
}

void cluster_meet_command(CommandContext& context) {
  const Args args = context.args;
  if (args.size() > 5) return reply_wrong_subcommand(context, "CLUSTER");
  const std::string ip(args[2]);
  const std::string port_text(args[3]);
  const auto port = integer_argument(context, 3, "ERR Invalid base port specified: " + port_text);
  if (!port) return;
  int64_t peer_port = *port + kPeerPortOffset;
  if (args.size() == 5) {
    const auto given =
        integer_argument(context, 4, "ERR Invalid bus port specified: " + std::string(args[4]));
    if (!given) return;
    peer_port = *given;
  }
  const auto fits = [](int64_t of) { return of > 0 && of <= kPortMax; };
  if (!runtime::is_ip_address(ip) || !fits(*port) || !fits(peer_port)) {
    return context.reply.error("ERR Invalid node address specified: " + ip + ":" + port_text);
  }
  ask_control(
      context,
      [ip, peer_port = static_cast<uint16_t>(peer_port)](ServerControl& control) {
        return control.cluster().meet(ip, peer_port);
      },
      reply_status);
}

// A node may not leave while it stores hints, which would be lost with it.
void dyn_leave_command(CommandContext& context) {
  context.env.on_every_shard<bool>(
      [](ShardEnv& env) { return env.clustered() && env.shard_cluster()->keeps_hints(); },
      [&env = context.env,
       finish = std::make_shared<Finish>(context.defer())](const std::vector<bool>& keep) {
        if (std::ranges::contains(keep, true)) {
          return (*finish)([](ReplyWriter& reply) {
            reply.error("TRYAGAIN this node still holds hints for other nodes, see DYN.HINTS");
          });
        }
        ask_control(
            env, std::move(*finish),
            [](ServerControl& control) { return control.cluster().leave(); }, reply_status);
      });
}

void dyn_bootstrap_command(CommandContext& context) {
  ask_control(
      context, [](ServerControl& control) { return control.cluster().bootstrap(); }, reply_status);
}

void cluster_replicas_command(CommandContext& context) {
  const auto node = object::parse_node_id(context.args[2]);
  const ClusterView& view = context.env.cluster().view();
  if (!node || view.find(*node) == ClusterView::kNobody) {
    return context.reply.error("ERR Unknown node " + std::string(context.args[2]));
  }
  const auto lines = context.env.cluster().replicas(view.find(*node), requester_of(context));
  write_text_array(context.reply, lines);
}

// There is nothing to do: the member list is always saved before it takes effect.
void cluster_saveconfig_command(CommandContext& context) { context.reply.ok(); }

template <const std::string_view& Reason>
void refuse_cluster(CommandContext& context) {
  const std::string name = runtime::upper_case(context.spec.name);
  context.reply.error(fmt::format("ERR CLUSTER {} has no meaning here: {}", name, Reason));
}

// Every node serves every key, so this matters only if cluster-enabled turns redirections on.
void readonly_command(CommandContext& context) {
  set_of_cluster(context, context.client->reads_replicas, true);
}

void readwrite_command(CommandContext& context) {
  set_of_cluster(context, context.client->reads_replicas, false);
}

void asking_command(CommandContext& context) {
  set_of_cluster(context, context.client->asking, true);
}

// ---- the table's entries

constexpr Bits kChanges = kAdmin | kStale | kNoAsyncLoading;

constexpr HistoryEntry kMeetHistory[] = {
    {"4.0.0", "The bus port can follow the client port."},
};

constexpr HistoryEntry kSlotsHistory[] = {
    {"4.0.0", "Each address comes with its node's ID."},
    {"7.0.0", "Each address comes with a map of further endpoints."},
};

constexpr CommandSpec kClusterSubcommands[] = {
    CommandSpec("addslots", -3, kChanges | kConstantTime, {}, &refuse_cluster<kSlotsFollow>,
                "slot:integer*", "3.0.0", "O(1)",
                "Is refused, because the member list determines the placement of slots."),
    CommandSpec("addslotsrange", -4, kChanges | kConstantTime, {}, &refuse_cluster<kSlotsFollow>,
                "range(start-slot:integer end-slot:integer)*", "7.0.0", "O(1)",
                "Is refused, because the member list determines the placement of slots."),
    CommandSpec("bumpepoch", 2, kChanges | kConstantTime, {}, &refuse_cluster<kNoConfigEpochs>, "",
                "3.0.0", "O(1)", "Is refused, because Quorate has no config epochs.",
                {.tips = kNondeterministicTips}),
    CommandSpec("countkeysinslot", 3, kStale | kConstantTime | command_flag::kUsesSelectedDatabase,
                {}, &cluster_countkeysinslot_command, "slot:integer", "3.0.0", "O(1)",
                "Counts the keys that belong to one slot."),
    CommandSpec("delslots", -3, kChanges | kConstantTime, {}, &refuse_cluster<kSlotsFollow>,
                "slot:integer*", "3.0.0", "O(1)",
                "Is refused, because the member list determines the placement of slots."),
    CommandSpec("delslotsrange", -4, kChanges | kConstantTime, {}, &refuse_cluster<kSlotsFollow>,
                "range(start-slot:integer end-slot:integer)*", "7.0.0", "O(1)",
                "Is refused, because the member list determines the placement of slots."),
    CommandSpec("failover", -2, kChanges | kConstantTime, {}, &refuse_cluster<kNoRoles>,
                "options<FORCE|TAKEOVER>?", "3.0.0", "O(1)",
                "Is refused, because a cluster has no primary and fails over by itself."),
    CommandSpec("flushslots", 2, kChanges | kConstantTime, {}, &refuse_cluster<kSlotsFollow>, "",
                "3.0.0", "O(1)",
                "Is refused, because the member list determines the placement of slots."),
    CommandSpec("forget", -3, kChanges | kConstantTime, {}, &cluster_forget_command,
                "node-id* FORCE?", "3.0.0", "O(1)", "Takes nodes off the member list."),
    CommandSpec("getkeysinslot", 4, kStale | command_flag::kUsesSelectedDatabase, {},
                &cluster_getkeysinslot_command, "slot:integer count:integer", "3.0.0",
                "O(N) for N returned keys", "Lists up to a given number of keys of one slot.",
                {.tips = kNondeterministicTips}),
    help_spec<kClusterHelp>("5.0.0"),
    CommandSpec("info", 2, kStale | kConstantTime, {}, &cluster_info_command, "", "3.0.0", "O(1)",
                "Reports the cluster's health and size as this node sees them.",
                {.tips = kNondeterministicTips}),
    CommandSpec("keyslot", 3, kStale, {}, &cluster_keyslot_command, "key:string", "3.0.0",
                "O(N) for a key name of N bytes", "Computes the slot to which a key name belongs."),
    CommandSpec("links", 2, kStale, {}, &cluster_links_command, "", "7.0.0", kOverNodes,
                "Describes this node's connections with other nodes.",
                {.tips = kNondeterministicTips}),
    CommandSpec("meet", -4, kChanges | kConstantTime, {}, &cluster_meet_command,
                "ip port:integer cluster-bus-port:integer?@4.0.0", "3.0.0", "O(1)",
                "Joins this node and the node at an address into one cluster.",
                {.history = kMeetHistory}),
    CommandSpec("myid", 2, kStale | kConstantTime, {}, &cluster_myid_command, "", "3.0.0", "O(1)",
                "Tells this node's ID."),
    CommandSpec("myshardid", 2, kStale | kConstantTime, {}, &cluster_myid_command, "", "7.2.0",
                "O(1)", "Tells this node's ID, which also serves as its shard ID.",
                {.tips = kNondeterministicTips}),
    CommandSpec("nodes", 2, kStale, {}, &handler_with<reply_shared, &ClusterReplies::nodes>, "",
                "3.0.0", kOverNodes, "Describes every member and its slots, one on each line.",
                {.tips = kNondeterministicTips}),
    CommandSpec("replicas", 3, kAdmin | kStale | kConstantTime, {}, &cluster_replicas_command,
                "node-id", "5.0.0", "O(1)",
                "Lists the replicas of a single coordinator; any other node has none.",
                {.tips = kNondeterministicTips}),
    CommandSpec("replicate", 3, kChanges | kConstantTime, {}, &refuse_cluster<kNoRoles>, "node-id",
                "3.0.0", "O(1)", "Is refused, because replicas belong to slots and not to nodes."),
    CommandSpec("reset", -2, kAdmin | kNoScript | kStale | kConstantTime, {},
                &refuse_cluster<kUseForget>, "reset-type<HARD|SOFT>?", "3.0.0", "O(1)",
                "Is refused, because nodes leave with DYN.LEAVE or CLUSTER FORGET."),
    CommandSpec("saveconfig", 2, kChanges | kConstantTime, {}, &cluster_saveconfig_command, "",
                "3.0.0", "O(1)",
                "Does nothing, because the member list is saved whenever it changes."),
    CommandSpec("set-config-epoch", 3, kChanges | kConstantTime, {},
                &refuse_cluster<kNoConfigEpochs>, "config-epoch:integer", "3.0.0", "O(1)",
                "Is refused, because Quorate has no config epochs."),
    CommandSpec("setslot", -4, kChanges | kConstantTime, {}, &refuse_cluster<kSlotsFollow>,
                "slot:integer "
                "subcommand<IMPORTING=importing/node-id|MIGRATING=migrating/node-id|NODE=node/"
                "node-id|STABLE>",
                "3.0.0", "O(1)",
                "Is refused, because the member list determines the placement of slots."),
    CommandSpec("shards", 2, kLoading | kStale, {},
                &handler_with<reply_shared, &ClusterReplies::shards>, "", "7.0.0",
                "O(N) for N members", "Describes the nodes as shards, each with its slot ranges.",
                {.tips = kNondeterministicTips}),
    CommandSpec("slaves", 3, kAdmin | kStale | kConstantTime, {}, &cluster_replicas_command,
                "node-id", "3.0.0", "O(1)", "Is the older name of CLUSTER REPLICAS.",
                {.tips = kNondeterministicTips,
                 .doc_flags = doc_flag::kDeprecated,
                 .deprecated_since = "5.0.0",
                 .replaced_by = "`CLUSTER REPLICAS`"}),
    CommandSpec("slots", 2, kLoading | kStale, {},
                &handler_with<reply_shared, &ClusterReplies::slots>, "", "3.0.0", kOverNodes,
                "Lists the slot ranges with the addresses that serve them.",
                {.tips = kNondeterministicTips,
                 .history = kSlotsHistory,
                 .doc_flags = doc_flag::kDeprecated,
                 .deprecated_since = "7.0.0",
                 .replaced_by = "`CLUSTER SHARDS`"}),
};

constexpr CommandSpec kClusterClusterCommands[] = {
    CommandSpec("asking", 1, kFast | kConstantTime, {}, &asking_command, "", "3.0.0", "O(1)",
                "Lets the next command run on this node without a redirection.",
                {.categories = acl_category::kConnection}),
    container_spec("cluster", kClusterSubcommands, "3.0.0",
                   "Groups the commands for cluster membership and slots."),
    CommandSpec("readonly", 1, kLoading | kStale | kFast | kConstantTime, {}, &readonly_command, "",
                "3.0.0", "O(1)",
                "Lets this connection read from a slot's replicas without a redirection.",
                {.categories = acl_category::kConnection}),
    CommandSpec("readwrite", 1, kLoading | kStale | kFast | kConstantTime, {}, &readwrite_command,
                "", "3.0.0", "O(1)", "Undoes READONLY for this connection.",
                {.categories = acl_category::kConnection}),
};

constexpr CommandSpec kClusterDynamoCommands[] = {
    CommandSpec("dyn.bootstrap", 1, kAdmin | kStale | kConstantTime | command_flag::kLoading, {},
                &dyn_bootstrap_command, "", "0.14.0", "O(1)",
                "Founds a cluster without the seeds for which this empty node waits."),
    CommandSpec("dyn.leave", 1, kAdmin | kStale, {}, &dyn_leave_command, "", "0.1.0",
                "O(N) for N keys of the node",
                "Hands all slots of this node to others, then ends it."),
};

}  // namespace

void reply_cluster_nodes(CommandContext& context) {
  context.reply.raw(*context.env.cluster().nodes(requester_of(context)));
}

void register_cluster_commands(CommandTable& table) {
  table.add(command_group::kCluster, 0, kClusterClusterCommands);
  table.add(command_group::kDynamo, 0, kClusterDynamoCommands);
}

}  // namespace quorate::redis
