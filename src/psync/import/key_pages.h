// KeyPages: every key of a server, some at a time, for several works at once.
//
// Each work has its own connections. The works together take no more keys a second than they may.
// A Redis Cluster is read node by node. Thread: that of the loop.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "quorate/psync/import/import_tool.h"

#include "psync/import/remote_server.h"
#include "psync/import/topology.h"

namespace quorate::redis {

struct KeyPage {
  unsigned db = 0;
  std::vector<std::string> keys = {};
};

struct Topologies {
  Topology source, target;
};

runtime::Result<Topologies> read_topologies(Work& work, const Copying& copying);

// The connections of one work. REQUIRES: the topologies outlive it.
struct Servers {
  // To the nodes that the URLs name.
  explicit Servers(const Topologies& both)
      : Servers(both, both.source.server.url, both.target.server.url) {}
  Servers(const Topologies& both, const ServerUrl& source_node, const ServerUrl& target_node)
      : source(*both.source.server.connector, source_node, both.source.nodes),
        target(*both.target.server.connector, target_node, both.target.nodes) {}

  RemoteServer source, target;
  size_t keys_at_once = 16;  // that are asked for
};

enum class Side : uint8_t { source, target };

using VisitPage = std::function<runtime::Status(Work&, Servers&, const KeyPage&)>;

// Succeeds only if every key was visited that was there all the time. A key may be visited twice.
runtime::Status for_each_page(Work& work, const Copying& copying, const Topologies& both, Side side,
                              const VisitPage& visit);

// Visits the page in parts whose values take a few megabytes.
runtime::Status visit_parts(Work& work, Servers& servers, const KeyPage& page,
                            const VisitPage& visit);

}  // namespace quorate::redis
