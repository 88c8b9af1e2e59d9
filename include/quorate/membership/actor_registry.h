// ActorRegistry assigns handles to the actors (node id and epoch) whose writes are stored on this
// node, for all shards of the process.
//
// The master table is part of the node's identity. A new actor is saved to the identity file before
// anything is stored under its handle. Each shard has its own copy of the table, so reads need no
// lock. Actors are added to all copies in the same order, so a handle is the same on all shards.
//
// Thread: the registry belongs to the control thread, and each ShardActors to its shard's thread.
#pragma once

#include <string>
#include <utility>
#include <vector>

#include "quorate/cluster/cluster_view.h"
#include "quorate/cluster/node_identity.h"
#include "quorate/coordinator/replication/replicator.h"
#include "quorate/runtime/disk_jobs.h"
#include "quorate/runtime/executor.h"
#include "quorate/runtime/files.h"

namespace quorate::server {

class ActorRegistry;

// One shard's copy of the actor table.
class ShardActors final : public coordinator::ActorDirectory {
 public:
  // REQUIRES: the shard's thread has not started yet.
  ShardActors(ActorRegistry& registry, runtime::Executor& shard);

  const object::ActorTable& table() const { return table_; }
  void intern(std::vector<object::Actor> actors, Done done) override;

 private:
  friend class ActorRegistry;

  ActorRegistry& registry_;
  runtime::Executor& shard_;
  object::ActorTable table_;
};

class ActorRegistry {
 public:
  // `identity` must already be loaded. From now on the registry updates and saves it.
  ActorRegistry(runtime::Executor& control, runtime::Executor& disk, runtime::FileSystem& files,
                std::string path, cluster::NodeIdentity& identity)
      : control_(control),
        jobs_(control, disk),
        files_(files),
        path_(std::move(path)),
        identity_(identity),
        saved_(identity.actors.size()) {}

  // Registers the actors of all members in advance, so that their first writes need not wait for
  // the disk.
  void expect(const cluster::ClusterView& view);
  // Saves the identity after a change to one of its other fields. Blocks on the disk.
  runtime::Status save_now();

 private:
  friend class ShardActors;

  using Handles = runtime::Result<std::vector<object::ActorId>>;
  // May be called from any thread. `done` runs on the requester's shard.
  void intern(std::vector<object::Actor> actors, ShardActors& requester,
              coordinator::ActorDirectory::Done done);
  void write(runtime::DiskJobs::Done done);
  void publish(size_t saved);

  runtime::Executor& control_;
  runtime::DiskJobs jobs_;
  runtime::FileSystem& files_;
  const std::string path_;
  cluster::NodeIdentity& identity_;
  size_t saved_;  // the number of actors that are saved and published to the copies
  std::vector<ShardActors*> copies_;
};

}  // namespace quorate::server
