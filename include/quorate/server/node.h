// Node is one Quorate server, built from its configuration.
//
// start() locks the data directory, begins a new incarnation (cluster::NodeIdentity), listens and
// recovers. run() starts the shard threads and becomes the control thread, which accepts
// connections, hands them to the shards, gossips with other nodes, serves commands about the whole
// process and applies CONFIG SET. On SIGTERM, SIGINT or SHUTDOWN it closes the connections, syncs
// the journals and records a clean stop.
//
// Errors: start() fails with one line for the operator, and then nothing is served. Thread: the one
// that calls run().
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "quorate/config/config.h"
#include "quorate/membership/cluster_control.h"
#include "quorate/rdb/rdb_origin.h"
#include "quorate/runtime/error.h"

namespace quorate::server {

class Node {
 public:
  struct Start {
    Config config;
    std::string config_file;
    std::vector<std::string> warnings;
    std::string version;
    // The format of the dumps that follow a load of append-only files. By default it is that of
    // the server that has written those files.
    std::optional<redis::RdbOrigin> dump_origin = {};
    size_t former_members = 0;  // see ClusterControlSettings
  };

  static runtime::Result<std::unique_ptr<Node>> start(Start start);
  virtual ~Node() = default;
  // Serves until the node is told to stop. Returns false if the stop was not a clean one.
  virtual bool run() = 0;
  // If run() has ended because a node without persistence must drop its data, this is how to start
  // the new node that replaces it.
  virtual const std::optional<Start>& next_start() const = 0;
  // Tells the node to stop. Thread: any.
  virtual void request_stop() = 0;
};

}  // namespace quorate::server
