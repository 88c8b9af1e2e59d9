// SENTINEL, for clients that discover their master through Redis Sentinel. The command exists only
// at `sentinel-port`.
//
// Every node names the same member as the master until that member fails, because some clients
// switch masters whenever two Sentinels disagree. The other healthy members are its replicas.
// Source: Redis 7.2 sentinel.c, which has more fields.
#include <algorithm>
#include <fmt/format.h>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "quorate/commands/admin/sentinel.h"
#include "quorate/dispatch/listeners/subscriptions.h"
#include "quorate/engine/arguments.h"
#include "quorate/engine/cluster_replies.h"
#include "quorate/engine/shard_env.h"
#include "quorate/engine/slot_ranges.h"
#include "quorate/engine/spec_forms.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/protocol/table/spec_parts.h"

namespace quorate::redis {
namespace {

using cluster::ClusterView;

// Writes an error reply unless the client is connected to sentinel-port and this node is a member.
bool is_sentinel(CommandContext& context) {
  const bool is = context.env.is_sentinel_for(*context.client) &&
                  context.env.cluster().view().self() != ClusterView::kNobody;
  if (!is) context.reply.error("ERR unknown command 'sentinel'");
  return is;
}

bool names_master(const CommandContext& context) {
  return context.args[2] == context.env.settings().sentinel_master;
}

bool is_about_master(CommandContext& context) {
  if (!is_sentinel(context)) return false;
  if (!names_master(context)) context.reply.error("ERR No such master with that name");
  return names_master(context);
}

cluster::NodeAddress address_of(const CommandContext& context, ClusterView::Place place) {
  const ClusterView::Node& node = context.env.cluster().view().member(place);
  cluster::NodeAddress address = node.address;
  address.ip = node.host_for(context.env.settings().endpoint_type);
  address.port = node.port_for(context.client->encrypted);
  if (address.ip.empty()) address.ip = ip_part(context.client->local_address);
  return address;
}

bool serves(const ShardEnv& env) {
  return !env.availability().loading() && sees_quorum(env.cluster().view());
}

bool takes_clients(const ClusterView::Node& node) {
  return node.healthy() && node.status == cluster::MemberStatus::normal;
}

// The first member that leads is presented as the master.
ClusterView::Place master_of(const ClusterView& view) {
  ClusterView::Place fallback = ClusterView::kNobody;
  for (ClusterView::Place place = 0; place < view.led_slots().size(); ++place) {
    if (!takes_clients(view.member(place))) continue;
    if (!view.led_slots()[place].empty()) return place;
    fallback = std::min(fallback, place);
  }
  return fallback == ClusterView::kNobody ? view.self() : fallback;
}

std::vector<ClusterView::Place> replicas_of_master(const ClusterView& view) {
  std::vector<ClusterView::Place> places;
  for (ClusterView::Place place = 0; place < view.members().size(); ++place) {
    if (takes_clients(view.member(place))) places.push_back(place);
  }
  std::erase(places, master_of(view));
  return places;
}

std::vector<ClusterView::Place> others(const ClusterView& view) {
  std::vector<ClusterView::Place> places;
  for (ClusterView::Place place = 0; place < view.members().size(); ++place) {
    if (place != view.self() && view.member(place).responds()) places.push_back(place);
  }
  return places;
}

void reply_node(CommandContext& context, ClusterView::Place place, std::string_view flags) {
  const ClusterView& view = context.env.cluster().view();
  const EngineSettings& settings = context.env.settings();
  const auto [ip, client_port, peer_port] = address_of(context, place);
  const std::string port =
      std::to_string(flags == "sentinel" ? settings.sentinel_port : client_port);
  const std::string number = std::to_string(others(view).size());
  const cluster::NodeAddress master = address_of(context, master_of(view));
  const std::pair<std::string_view, std::string> fields[] = {
      {"name", flags.starts_with("master") ? settings.sentinel_master : ip + ":" + port},
      {"ip", ip},
      {"port", port},
      {"runid", object::node_id_text(view.member(place).id)},
      {"flags", std::string(flags)},
      {"num-slaves", std::to_string(replicas_of_master(view).size())},
      {"num-other-sentinels", number},
      {"quorum", "1"},
      {"master-link-status", "ok"},
      {"master-host", master.ip},
      {"master-port", std::to_string(master.port)},
  };
  write_text_map(context.reply, fields);
}

void reply_master(CommandContext& context) {
  reply_node(context, master_of(context.env.cluster().view()),
             serves(context.env) ? "master" : "master,s_down");
}

void sentinel_ckquorum_command(CommandContext& context) {
  if (!is_about_master(context)) return;
  const size_t usable = others(context.env.cluster().view()).size() + 1;
  if (serves(context.env)) {
    return context.reply.simple(fmt::format(
        "OK {} usable Sentinels. Quorum and failover authorization can be reached", usable));
  }
  context.reply.error(fmt::format(
      "NOQUORUM {} usable Sentinels. Not enough available Sentinels to reach the majority and "
      "authorize a failover",
      usable));
}

// A node that cannot serve replies with null, so that the client tries the next Sentinel.
void sentinel_address_command(CommandContext& context) {
  if (!is_sentinel(context)) return;
  if (!serves(context.env) || !names_master(context)) return context.reply.null_array();
  const auto address = address_of(context, master_of(context.env.cluster().view()));
  context.reply.array(2);
  context.reply.bulk(address.ip);
  context.reply.bulk(std::to_string(address.port));
}

void sentinel_master_command(CommandContext& context) {
  if (is_about_master(context)) reply_master(context);
}

void sentinel_masters_command(CommandContext& context) {
  if (!is_sentinel(context)) return;
  context.reply.array(1);
  reply_master(context);
}

void sentinel_replicas_command(CommandContext& context) {
  if (!is_about_master(context)) return;
  const auto places = replicas_of_master(context.env.cluster().view());
  context.reply.array(places.size());
  for (const ClusterView::Place place : places) reply_node(context, place, "slave");
}

void sentinel_sentinels_command(CommandContext& context) {
  if (!is_about_master(context)) return;
  const auto places = others(context.env.cluster().view());
  context.reply.array(places.size());
  for (const ClusterView::Place place : places) reply_node(context, place, "sentinel");
}

// ---- the table's entries

constexpr Bits kOfSentinel = kLoading | kStale | command_flag::kNoAuth;

constexpr CommandSpec kSentinelSubcommands[] = {
    CommandSpec("ckquorum", 3, kOfSentinel | kConstantTime, {}, &sentinel_ckquorum_command,
                "master-name:string", "2.8.4", "O(1)", "Checks whether enough nodes are healthy."),
    CommandSpec("get-master-addr-by-name", 3, kOfSentinel | kConstantTime, {},
                &sentinel_address_command, "master-name:string", "2.8.4", "O(1)",
                "Returns the address of a node that serves."),
    CommandSpec("master", 3, kOfSentinel | kConstantTime, {}, &sentinel_master_command,
                "master-name:string", "2.8.4", "O(1)",
                "Describes the cluster as one monitored master."),
    CommandSpec("masters", 2, kOfSentinel | kConstantTime, {}, &sentinel_masters_command, "",
                "2.8.4", "O(1)", "Returns a list with the master."),
    CommandSpec("replicas", 3, kOfSentinel, {}, &sentinel_replicas_command, "master-name:string",
                "5.0.0", kOverNodes, "Returns the other nodes."),
    CommandSpec("sentinels", 3, kOfSentinel, {}, &sentinel_sentinels_command, "master-name:string",
                "2.8.4", kOverNodes, "Returns the other nodes as Sentinels."),
    CommandSpec("slaves", 3, kOfSentinel, {}, &sentinel_replicas_command, "master-name:string",
                "2.8.0", kOverNodes, "Returns the other nodes."),
};

constexpr CommandSpec kSentinelCommands[] = {
    container_spec("sentinel", kSentinelSubcommands, "2.8.4",
                   "Groups the commands with which Sentinel clients discover a node."),
};

}  // namespace

std::optional<cluster::NodeAddress> master_of_listed_replica(const CommandContext& context) {
  const ClusterView& view = context.env.cluster().view();
  if (context.env.settings().sentinel_port == 0 ||
      !std::ranges::contains(replicas_of_master(view), view.self())) {
    return std::nullopt;
  }
  return address_of(context, master_of(view));
}

void publish_master_switch(ShardEnv& env, Subscriptions& subscriptions, const ClusterView& before) {
  const ClusterView& view = env.cluster().view();
  const EngineSettings& settings = env.settings();
  if (settings.sentinel_port == 0 || view.self() == ClusterView::kNobody || !serves(env)) return;
  if (before.self() == ClusterView::kNobody) return;
  const ClusterView::Node &was = before.member(master_of(before)),
                          &is = view.member(master_of(view));
  if (was.id == is.id) return;
  for (const bool tls : {false, true}) {
    const std::string message = fmt::format("{} {} {} {} {}", settings.sentinel_master,
                                            was.host_for(settings.endpoint_type), was.port_for(tls),
                                            is.host_for(settings.endpoint_type), is.port_for(tls));
    subscriptions.deliver_by_transport("+switch-master", message, tls);
  }
}

void register_sentinel_commands(CommandTable& table) {
  table.add(command_group::kSentinel, 0, kSentinelCommands);
}

}  // namespace quorate::redis
