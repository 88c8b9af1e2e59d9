// Each node has its own replication stream for the Redis replicas that are connected to it, and one
// node receives the stream of the cluster's Redis master. These functions reach the streams of all
// nodes (PeerService::replication_stream).
//
// Thread: any shard's.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "quorate/cluster/peer_calls.h"
#include "quorate/engine/master_link_stats.h"
#include "quorate/engine/replication_stream_stats.h"
#include "quorate/engine/sharded.h"

namespace quorate::redis {

class ReplicationStream;
class ShardEnv;

// Calls `done` when all streams have all acknowledged changes (stream_flush.h), or with the reason
// why one has not.
void flush_all_streams(ShardEnv& env, Sharded<ReplicationStream> streams,
                       std::function<void(std::optional<std::string> failure)> done);

struct OtherStreams {
  std::vector<ReplicationStreamStats> outgoing = {};  // those that have replicas
  MasterLinkStats master_link = {};

  // Returns the stats of the link to the master, on whichever node it is.
  const MasterLinkStats& link_or(const MasterLinkStats& own) const {
    return own.link == MasterLinkStats::Link::none ? master_link : own;
  }
};

// Fetches the stats of the other nodes' streams. There are none unless
// acts_as_one_server(), and a node that does not respond is left out. `done` may be called at once.
void fetch_other_streams(ShardEnv& env, std::move_only_function<void(OtherStreams)> done);

// Returns one stream with the replicas of all. It has the ID and the offsets of `own` if that has
// replicas, and otherwise those of the longest stream. A replica of any other stream gets the
// offset that keeps its distance to the end. That offset may be negative, in two's complement.
ReplicationStreamStats joined_streams(ReplicationStreamStats own,
                                      std::vector<ReplicationStreamStats> others);

void serve_stream_requests(ShardEnv& env, Sharded<ReplicationStream> streams,
                           cluster::PeerCalls& calls);

}  // namespace quorate::redis
