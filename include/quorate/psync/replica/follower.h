// Follower: replicates a Redis or Valkey for the cluster, while this node is the one that does.
//
//   find the position ──> connect, PSYNC ──> the stream goes on ───────────────> repeat it
//          ^                            └──> all keys ──> to disk ──> load them ─┘
//          └───────────────── the link breaks, or something fails ──────────────┘
//
// That is the node which coordinates the key that keeps the position (redis/following): if it
// fails, the next one goes on exactly behind what has taken effect. Nothing is removed here before
// the master's keys have come as a whole and can be read. Thread: that of shard 0.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "quorate/cluster/cluster_view.h"
#include "quorate/dispatch/engine/master_link_stats.h"
#include "quorate/runtime/connector.h"
#include "quorate/runtime/files.h"
#include "quorate/runtime/loop.h"

namespace quorate::redis {

class ShardEngine;

struct FollowerSettings {
  std::string user, password;  // for the master; empty: none
  uint16_t port = 0;           // that clients of this node use, as the master shows it
  uint64_t timeout_s = 60;     // of a master that says nothing
  bool tls = false;
};

class Follower {
 public:
  struct Parts {
    ShardEngine& engine;  // of shard 0
    runtime::FileSystem& files;
    std::string directory;  // for the keys on their way
    std::function<std::unique_ptr<runtime::Executor>()> make_disk_thread;
    // To the master, over TLS or not. The error says why that cannot be.
    std::function<runtime::Result<runtime::Connector*>(bool tls)> connector;
    std::function<void(bool linked)> tell_link;  // for all nodes to know; often again
  };

  // REQUIRES: the parts outlive it.
  static std::unique_ptr<Follower> make(Parts parts);
  virtual ~Follower() = default;

  virtual void set_view(const cluster::ClusterView& view) = 0;
  virtual void apply(const FollowerSettings& settings) = 0;
};

}  // namespace quorate::redis
