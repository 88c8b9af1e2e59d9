// Functions that SCAN all keys of a server and pass them, page by page, to several workers.
//
// Each worker has its own connections, and all of them share one limit of keys per second. A Redis
// Cluster is scanned node by node. Thread: that of the loop.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "quorate/tools/import/import_tool.h"

#include "tools/import/remote_server.h"
#include "tools/import/topology.h"

namespace quorate::redis {

struct KeyPage {
  unsigned db = 0;
  std::vector<std::string> keys = {};
  uint64_t scanned = 0;  // about how many keys the scan has passed for it, matching or not
};

struct Topologies {
  Topology source, target;
};

runtime::Result<Topologies> read_topologies(Worker& worker, const ImportJob& copying);

// Returns the number of keys in that database of the node, or in all of them.
runtime::Result<uint64_t> count_keys(Worker& worker, RemoteServer& node,
                                     std::optional<unsigned> db);

// The connections of one worker. REQUIRES: the topologies outlive them.
struct Servers {
  // Connects to the nodes that the URLs name.
  explicit Servers(const Topologies& both)
      : Servers(both, both.source.server.url, both.target.server.url) {}
  Servers(const Topologies& both, const ServerUrl& source_node, const ServerUrl& target_node)
      : source(*both.source.server.connector, source_node, both.source.nodes),
        target(*both.target.server.connector, target_node, both.target.nodes) {}

  RemoteServer source, target;
  size_t keys_at_once = 16;  // How many values are read at once. visit_parts() adapts it.
};

enum class Side : uint8_t { source, target };

using VisitPage = std::function<runtime::Status(Worker&, Servers&, const KeyPage&)>;

// Succeeds only if it has visited every selected key that existed during the whole scan. A key may
// be visited twice.
runtime::Status for_each_page(Worker& worker, const ImportJob& copying, const Topologies& both,
                              Side side, const VisitPage& visit);

// Visits the page in parts whose values take a few megabytes.
runtime::Status visit_parts(Worker& worker, Servers& servers, const KeyPage& page,
                            const VisitPage& visit);

}  // namespace quorate::redis
