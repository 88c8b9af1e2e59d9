#include "tools/import/topology.h"

#include <algorithm>
#include <charconv>
#include <cstddef>
#include <fmt/format.h>
#include <string_view>
#include <utility>

#include "quorate/object/key.h"
#include "quorate/protocol/resp/reply_reader.h"
#include "quorate/psync/remote/cluster_nodes.h"
#include "quorate/psync/remote/reply_parts.h"

namespace quorate::redis {
namespace {

constexpr std::string_view kQuorateInfoField = "\nquorate_version:";

// Whether each node holds only the keys of its own slots. A node of a Quorate cluster serves all
// keys unless it has cluster-enabled yes. HELLO needs no permission, but Redis 5 lacks it.
runtime::Result<bool> is_sharded(Worker& worker, RemoteServer& server) {
  CommandPipeline pipeline;
  pipeline.add({"HELLO", "2"});
  pipeline.add({"INFO", "server"});
  pipeline.add({"INFO", "cluster"});
  const auto replies = server.execute(worker, 0, pipeline);
  if (!replies) return std::unexpected(replies.error());
  const std::string_view mode = text_in_reply(field_in_reply((*replies)->each[0], "mode"));
  const std::string_view cluster = (*replies)->each[2];
  if (mode.empty() && is_error(cluster)) return server.refusal("INFO", cluster);
  const bool is_quorate = (*replies)->each[1].contains(kQuorateInfoField);
  return mode == "cluster" || (!is_quorate && cluster.contains("cluster_enabled:1"));
}

struct SlotMaster {
  std::string id = {};
  std::string endpoint = {};  // Empty if the cluster does not announce one.
  uint16_t port = 0;
  std::vector<std::string> other_hosts = {};  // The node's IP address and host name, if known.
  ServerUrl url = {};                         // Where it was reached.
  std::string cluster_nodes = {};             // Its reply to CLUSTER NODES.
};

// [endpoint, port, id, [name, value, …]]
SlotMaster slot_master_in(std::string_view reply) {
  std::vector<std::string_view> parts = elements_in_reply(reply);
  parts.resize(4);
  SlotMaster master{.id = std::string(text_in_reply(parts[2])),
                    .endpoint = std::string(text_in_reply(parts[0])),
                    .port = static_cast<uint16_t>(integer_in_reply(parts[1]).value_or(0))};
  if (master.endpoint == "?") master.endpoint.clear();
  for (const std::string_view name : {"ip", "hostname"}) {
    const std::string_view host = text_in_reply(field_in_reply(parts[3], name));
    if (!host.empty()) master.other_hosts.emplace_back(host);
  }
  return master;
}

// Reads [[first slot, last slot, master, replica, …], …], and notes the owners in `topology`.
runtime::Result<std::vector<SlotMaster>> slot_masters_in(std::string_view reply,
                                                         Topology& topology) {
  std::vector<SlotMaster> masters;
  std::vector<std::string> owners;
  topology.unassigned_slots = object::kSlots;
  for (const std::string_view range : elements_in_reply(reply)) {
    std::vector<std::string_view> parts = elements_in_reply(range);
    parts.resize(3);
    const int64_t first = integer_in_reply(parts[0]).value_or(-1);
    const int64_t last = integer_in_reply(parts[1]).value_or(-1);
    SlotMaster master = slot_master_in(parts[2]);
    if (first < 0 || last < first || last >= int64_t{object::kSlots} || master.port == 0) {
      return runtime::fail(topology.server.url.address() +
                           ": the reply to CLUSTER SLOTS is malformed");
    }
    topology.unassigned_slots -= last - first + 1;
    owners.push_back(fmt::format("{}-{} {}\n", first, last, master.id));
    const auto is_same = [&](const SlotMaster& known) {
      return known.id == master.id && known.endpoint == master.endpoint &&
             known.port == master.port;
    };
    if (std::ranges::none_of(masters, is_same)) masters.push_back(std::move(master));
  }
  std::ranges::sort(owners);
  for (const std::string& owner : owners) topology.slot_state += owner;
  std::ranges::stable_sort(masters, {}, &SlotMaster::id);
  return masters;
}

// Returns the first line for which `wanted` is true, or an empty one.
template <class Wanted>
ClusterNodeLine find_line(std::string_view lines, const Wanted& wanted) {
  while (!lines.empty()) {
    ClusterNodeLine line = next_cluster_node(lines);
    if (wanted(line)) return line;
  }
  return {};
}

ClusterNodeLine own_line_in(std::string_view cluster_nodes) {
  return find_line(cluster_nodes, [](const ClusterNodeLine& line) { return line.is_myself(); });
}

// Connects to the master and fills in `url` and `cluster_nodes`. A master without an endpoint is
// looked for at the host of the URL, unless several masters have its port, and then at its own
// addresses. The node that answers there must have the master's ID.
runtime::Status locate_master(Worker& worker, const ServerAccess& server, bool shares_port,
                              SlotMaster& master) {
  const bool announced = !master.endpoint.empty();
  std::vector<std::string> hosts = announced ? std::vector{master.endpoint} : master.other_hosts;
  if (!announced && !shares_port) hosts.insert(hosts.begin(), server.url.host);
  std::string reason = "the cluster announces no address for it";
  runtime::ErrorCode code = runtime::ErrorCode::other;
  for (const std::string& host : hosts) {
    master.url = server.url;
    master.url.host = host;
    master.url.port = master.port;
    RemoteServer node(*server.connector, master.url);
    const auto reply = node.call(worker, 0, {"CLUSTER", "NODES"});
    if (!reply) {
      reason = reply.error().message;
      if (reply.error().code == runtime::ErrorCode::no_permission) code = reply.error().code;
      continue;
    }
    if (is_error(*reply)) return node.refusal("CLUSTER NODES", *reply);
    master.cluster_nodes = text_in_reply(*reply);
    if (announced || own_line_in(master.cluster_nodes).id.starts_with(master.id)) return {};
    reason = "another node answers at " + master.url.address();
  }
  return runtime::fail(code, fmt::format("The master {} cannot be reached: {}", master.id, reason));
}

// A destination that has no slot yet is missing from CLUSTER SLOTS.
ServerUrl url_of_destination(std::string_view id, const SlotMaster& from,
                             const std::vector<SlotMaster>& masters) {
  const auto master = std::ranges::find(masters, id, &SlotMaster::id);
  if (master != masters.end()) return master->url;
  const ClusterNodeLine line =
      find_line(from.cluster_nodes, [&](const ClusterNodeLine& each) { return each.id == id; });
  return url_of_node(from.url, line.address);
}

void add_migrations(const std::vector<SlotMaster>& masters, Topology& topology) {
  std::vector<std::string_view> destinations;
  for (const SlotMaster& master : masters) {
    const ClusterNodeLine line = own_line_in(master.cluster_nodes);
    for (const ClusterNodeLine::OpenSlot& open : line.open_slots) {
      const std::string_view id = open.destination;
      if (id.empty()) continue;
      topology.slot_state += fmt::format("{} to {}\n", master.id, id);
      if (std::ranges::contains(destinations, id)) continue;
      destinations.push_back(id);
      topology.nodes.push_back(url_of_destination(id, master, masters));
    }
  }
}

void add_open_slots(const ClusterNodeLine& line, Topology& topology) {
  for (const ClusterNodeLine::OpenSlot& open : line.open_slots) {
    topology.open_slots.add(open.slot);
    topology.slot_state += fmt::format("{} is open\n", open.slot);
  }
}

// Returns the numbers that follow "db" in INFO keyspace.
std::vector<unsigned> databases_in(std::string_view info) {
  std::vector<unsigned> databases;
  for (size_t at = info.find("\ndb"); at != info.npos; at = info.find("\ndb", at + 1)) {
    std::from_chars(info.data() + at + 3, info.data() + info.size(), databases.emplace_back());
  }
  return databases;
}

// Selects one database after the other until the server has no further one.
runtime::Result<std::vector<unsigned>> probe_databases(Worker& worker, RemoteServer& node) {
  constexpr unsigned kDatabasesMax = 65536;
  std::vector<unsigned> databases{0};
  for (unsigned db = 1; db <= kDatabasesMax; ++db) {
    CommandPipeline pipeline;
    pipeline.add({"SELECT", std::to_string(db)});
    pipeline.add({"DBSIZE"});
    pipeline.add({"SELECT", "0"});
    const auto replies = node.execute(worker, 0, pipeline);
    if (!replies) return std::unexpected(replies.error());
    const std::string_view selected = (*replies)->each[0];
    if (selected.contains("out of range") || selected.contains("in cluster mode")) return databases;
    if (is_error(selected)) break;
    if (integer_in_reply((*replies)->each[1]) != 0) databases.push_back(db);
  }
  return runtime::fail(node.url().address() +
                       ": neither INFO nor SELECT shows its databases; name one in the URL");
}

}  // namespace

runtime::Result<Topology> read_topology(Worker& worker, const ServerAccess& server) {
  RemoteServer first(*server.connector, server.url);
  const auto sharded = is_sharded(worker, first);
  if (!sharded) return std::unexpected(sharded.error());
  if (!*sharded) return Topology{.server = server, .nodes = {server.url}};
  const auto slots = first.call(worker, 0, {"CLUSTER", "SLOTS"});
  if (!slots) return std::unexpected(slots.error());
  if (is_error(*slots)) return first.refusal("CLUSTER SLOTS", *slots);
  Topology topology{.server = server};
  auto masters = slot_masters_in(*slots, topology);
  if (!masters) return std::unexpected(masters.error());
  for (SlotMaster& master : *masters) {
    const bool shares_port = std::ranges::count(*masters, master.port, &SlotMaster::port) > 1;
    const runtime::Status located = locate_master(worker, server, shares_port, master);
    if (!located) return std::unexpected(located.error());
    topology.nodes.push_back(master.url);
    add_open_slots(own_line_in(master.cluster_nodes), topology);
  }
  add_migrations(*masters, topology);
  return topology;
}

runtime::Result<std::vector<ServerUrl>> read_all_nodes(Worker& worker, const ServerAccess& server) {
  RemoteServer first(*server.connector, server.url);
  const auto sharded = is_sharded(worker, first);
  if (!sharded) return std::unexpected(sharded.error());
  std::vector<ServerUrl> nodes{server.url};
  if (!*sharded) return nodes;
  const auto reply = first.call(worker, 0, {"CLUSTER", "NODES"});
  if (!reply) return std::unexpected(reply.error());
  if (is_error(*reply)) return first.refusal("CLUSTER NODES", *reply);
  for (std::string_view lines = text_in_reply(*reply); !lines.empty();) {
    const ClusterNodeLine line = next_cluster_node(lines);
    if (!line.is_myself()) nodes.push_back(url_of_node(server.url, line.address));
  }
  return nodes;
}

runtime::Status check_scan_was_complete(Worker& worker, const Topology& before) {
  const std::string address = before.server.url.address();
  if (before.unassigned_slots != 0) {
    return runtime::fail(fmt::format("{}: {} slots have no master, so their keys were not read",
                                     address, before.unassigned_slots));
  }
  if (before.slot_state.empty()) return {};
  const auto now = read_topology(worker, before.server);
  if (!now) return std::unexpected(now.error());
  if (now->slot_state == before.slot_state) return {};
  return runtime::fail(address +
                       ": slots moved during the scan, so keys may have been missed; run this "
                       "again when the resharding or failover has ended");
}

// INFO keyspace of a Quorate counts only the keys that the node stores, not all that it serves.
runtime::Result<std::vector<unsigned>> databases_of_node(Worker& worker, RemoteServer& node,
                                                         std::optional<unsigned> only) {
  if (only) return std::vector<unsigned>{*only};
  CommandPipeline pipeline;
  pipeline.add({"INFO", "server"});
  pipeline.add({"INFO", "keyspace"});
  const auto replies = node.execute(worker, 0, pipeline);
  if (!replies) return std::unexpected(replies.error());
  const std::string_view keyspace = (*replies)->each[1];
  if (!keyspace.contains("# Keyspace") || (*replies)->each[0].contains(kQuorateInfoField)) {
    return probe_databases(worker, node);
  }
  return databases_in(keyspace);
}

}  // namespace quorate::redis
