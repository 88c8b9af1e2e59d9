// ReplicationRole says whether the cluster is a master or the replica of a Redis (REPLICAOF), as
// one shard sees it, and which commands of clients that role forbids. It also detects the first
// write after a promotion (promotion.h).
//
// The role is a setting of the whole cluster and arrives with each view. Thread: the shard's.
#pragma once

#include <cstddef>
#include <string_view>

#include "quorate/engine/master_link_stats.h"
#include "quorate/engine/request.h"

namespace quorate::redis {

class ShardEnv;

// The error for writes while the cluster replicates a Redis master.
inline constexpr std::string_view kReadOnlyReplica =
    "READONLY You can't write against a read only replica.";

class ReplicationRole {
 public:
  explicit ReplicationRole(ShardEnv& env) : env_(env) {}

  // Reads the role from the shard's view. Returns true if the cluster has just become a replica.
  bool apply_view();

  bool is_replica() const { return replica_; }
  // Whether writes of clients are refused (replica-read-only).
  bool is_read_only() const;
  // Returns the error for a client's command that replica-read-only, replica-serve-stale-data or
  // min-replicas-to-write forbids, or else an empty text. The text views a string literal.
  std::string_view refusal_of(const CommandSpec& spec) const;
  bool refuses_some() const { return is_read_only() || hides_stale_data() || lacks_replicas(); }

  // These tell all shards of this node about the state of master_link(), and how many replicas read
  // its replication stream within min-replicas-max-lag.
  void share_link_state();
  void share_good_readers(size_t count);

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
  bool hides_stale_data() const;
  bool lacks_replicas() const;
  void check_promotion();

  ShardEnv& env_;
  bool replica_ = false;
  // Whether a client may have written here since the cluster last became a replica.
  bool written_ = true;
  bool observes_requests_ = false;
  const MasterLinkStats* master_link_ = nullptr;
  MasterLinkStats::Link own_link_ = MasterLinkStats::Link::none;
  bool is_peer_linked_ = false;  // Another member may have the link, and the view says it is up.
  // Each slot has at least this many healthy replicas besides one.
  size_t healthy_peers_ = 0;
  size_t good_readers_ = 0;
};

}  // namespace quorate::redis
