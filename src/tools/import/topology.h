// A Topology lists the nodes that together store all keys of a server or of a Redis Cluster.
//
// Thread: that of the loop. Source: the documentation of CLUSTER SLOTS and CLUSTER NODES.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "quorate/object/slot_set.h"
#include "quorate/runtime/error.h"
#include "quorate/tools/import/import_tool.h"

#include "tools/import/remote_server.h"

namespace quorate::redis {

struct Topology {
  ServerAccess server;
  // In the order in which to scan them. The destinations of migrating slots follow all masters, a
  // second time if they are masters too, so that a key that moves during the scan is still found.
  std::vector<ServerUrl> nodes = {};
  // The owners of all slots and the migrations under way. It is only compared for equality.
  std::string slot_state = {};
  int64_t unassigned_slots = 0;
  object::SlotSet open_slots = {};  // Those that a master is migrating or importing.
};

// Errors: a node cannot be reached, or does not say what is needed to find all nodes.
runtime::Result<Topology> read_topology(Worker& worker, const ServerAccess& server);

// Returns the masters and replicas of a Redis Cluster, or else the one server.
runtime::Result<std::vector<ServerUrl>> read_all_nodes(Worker& worker, const ServerAccess& server);

// Fails if a scan of `before.nodes` that has just ended may have missed keys.
runtime::Status check_scan_was_complete(Worker& worker, const Topology& before);

// Returns `only`, or else the databases in which the node has keys. These may include empty ones.
runtime::Result<std::vector<unsigned>> databases_of_node(Worker& worker, RemoteServer& node,
                                                         std::optional<unsigned> only);

}  // namespace quorate::redis
