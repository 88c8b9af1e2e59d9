#include "psync/replica/redis_node_report.h"

#include <algorithm>
#include <optional>

#include "quorate/psync/remote/cluster_nodes.h"
#include "quorate/runtime/words.h"

namespace quorate::redis {
namespace {

// The host goes into the log, so it must be printable.
std::optional<MasterAddress> address_in(const ClusterNodeLine& node, const MasterAddress& asked,
                                        bool by_name) {
  const size_t colon = node.address.rfind(':');
  if (colon == std::string_view::npos) return std::nullopt;
  const auto port = runtime::number_in<uint16_t>(node.address.substr(colon + 1));
  const std::string_view host =
      by_name && !node.hostname.empty() ? node.hostname : node.address.substr(0, colon);
  const bool printable = std::ranges::all_of(host, [](char c) { return c > ' ' && c <= '~'; });
  if (port.value_or(0) == 0 || !printable) return std::nullopt;
  return MasterAddress{host.empty() ? asked.host : std::string(host), *port};
}

// Copies the epoch and the slots from a node's own line. Returns false if they are malformed.
bool read_own_slots(const ClusterNodeLine& node, RedisNodeReport& report) {
  const auto slots = parse_slots(node.slots);
  if (!node.epoch || !slots || node.has_malformed_open_slot) return false;
  report.epoch = *node.epoch;
  report.slots = *slots;
  for (const ClusterNodeLine::OpenSlot& open : node.open_slots) report.migrating.add(open.slot);
  return true;
}

bool read_replication(std::string_view info, RedisNodeReport& report) {
  std::optional<uint64_t> offset;
  while (!info.empty()) {
    std::string_view line = runtime::next_word(info, '\n');
    const std::string_view name = runtime::next_word(line, ':'),
                           value = runtime::next_word(line, '\r');
    if (name == "master_replid") report.replication_id = value;
    if (name == "master_replid2") report.previous_replication_id = value;
    if (name == "master_repl_offset") offset = runtime::number_in(value);
  }
  report.offset = offset.value_or(0);
  return offset && !report.replication_id.empty();
}

}  // namespace

runtime::Result<RedisNodeReport> parse_redis_node_report(std::string_view cluster_nodes,
                                                         std::string_view info,
                                                         const MasterAddress& asked, bool by_name) {
  RedisNodeReport report;
  bool has_own_line = false;
  while (!cluster_nodes.empty()) {
    const ClusterNodeLine node = next_cluster_node(cluster_nodes);
    const auto address = address_in(node, asked, by_name);
    if (node.is_myself()) {
      has_own_line = address && read_own_slots(node, report);
      report.address = address.value_or(asked);
      report.is_master = node.has_flag("master");
    } else if (address && !node.has_flag("fail") && !node.has_flag("handshake")) {
      report.peers.push_back({*address, node.has_flag("master")});
    }
  }
  if (!has_own_line) return runtime::fail("its reply to CLUSTER NODES is malformed");
  if (!read_replication(info, report)) return runtime::fail("its reply to INFO is malformed");
  return report;
}

}  // namespace quorate::redis
