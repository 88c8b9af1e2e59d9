// MasterLink is the replica side of Redis replication (REPLICAOF). It connects to a Redis or Valkey
// master, receives its RDB file and its replication stream, and applies them to the cluster.
//
//   read the position ──> connect, PSYNC ──> partial resynchronisation ────> apply the stream
//          ^                             └──> full: download the RDB, load it ──┘     │
//          └────────────────── the link breaks, or a step fails ──────────────────────┘
//
// Every node has a MasterLink, but only one is active: that of the leader of the key that stores
// the stream position (stream_applier.h). If that node fails, the next leader resumes exactly after
// the last applied command. No local key is removed until the master's RDB file has arrived
// completely and can be read.
//
// Thread: that of shard 0.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "quorate/cluster/cluster_view.h"
#include "quorate/engine/master_link_stats.h"
#include "quorate/protocol/resp/credentials.h"
#include "quorate/runtime/connector.h"
#include "quorate/runtime/files.h"
#include "quorate/runtime/loop.h"

namespace quorate::redis {

class SessionTable;
class ShardEnv;

struct MasterLinkSettings {
  Credentials credentials;  // Without a password, no AUTH is sent to the master.
  uint16_t port = 0;        // This node's client port, which the master shows in INFO.
  uint64_t timeout_s = 60;  // The link is dropped if the master is silent for this long.
  bool tls = false;
};

class MasterLink {
 public:
  struct Parts {
    ShardEnv& env;           // of shard 0
    SessionTable& sessions;  // of shard 0
    runtime::FileSystem& files;
    std::string directory;  // Where the master's RDB file is stored until it is loaded.
    std::function<std::unique_ptr<runtime::Executor>()> make_disk_thread;
    // Returns a connector to the master, with or without TLS, or the reason why there is none.
    std::function<runtime::Result<runtime::Connector*>(bool tls)> connector;
    // Publishes the state of the link to all nodes. It is called repeatedly with the same value.
    std::function<void(bool linked)> publish_link;
  };

  // REQUIRES: what the parts refer to outlives the link.
  static std::unique_ptr<MasterLink> make(Parts parts);
  virtual ~MasterLink() = default;

  // Starts or stops replicating, depending on the cluster's master and on this node's role.
  virtual void set_view(const cluster::ClusterView& view) = 0;
  virtual void apply(const MasterLinkSettings& settings) = 0;
};

}  // namespace quorate::redis
