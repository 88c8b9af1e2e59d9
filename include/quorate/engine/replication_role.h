// ReplicationRole says whether the cluster is a master or the replica of a Redis (REPLICAOF), as
// one shard sees it. It also detects the first write after a promotion (promotion.h).
//
// The role is a setting of the whole cluster and arrives with each view. Thread: the shard's.
#pragma once

#include "quorate/engine/master_link_stats.h"
#include "quorate/engine/request.h"

namespace quorate::redis {

class ShardEngine;

class ReplicationRole {
 public:
  explicit ReplicationRole(ShardEngine& engine) : engine_(engine) {}

  // Reads the role from the engine's view. Returns true if the cluster has just become a replica.
  bool apply_view();

  bool is_replica() const { return replica_; }
  // Whether writes of clients are refused (replica-read-only).
  bool is_read_only() const;

  // Shard 0 of the node that has the link to the master sets this, and resets it to null before
  // `stats` is destroyed.
  void set_master_link(const MasterLinkStats* stats) { master_link_ = stats; }
  MasterLinkStats master_link() const {
    return master_link_ == nullptr ? MasterLinkStats() : *master_link_;
  }

  // Whether observe() must be called before each command. That is so on a replica, and between a
  // promotion and the first write.
  bool observes_requests() const { return observes_requests_; }
  void observe(const Request& request);

 private:
  void check_promotion();

  ShardEngine& engine_;
  bool replica_ = false;
  // Whether a client may have written here since the cluster last became a replica.
  bool written_ = true;
  bool observes_requests_ = false;
  const MasterLinkStats* master_link_ = nullptr;
};

}  // namespace quorate::redis
