// MasterLinkStats describes the link of the node that replicates a Redis or Valkey for the cluster.
//
// Thread: shard 0; other threads get copies. Units: bytes, Unix ms.
#pragma once

#include <cstdint>
#include <string>

#include "quorate/runtime/progress.h"

namespace quorate::redis {

struct MasterLinkStats {
  enum class Link : uint8_t { none, connecting, syncing, loading, up };

  Link link = Link::none;  // `none` unless this node has the link
  // A Redis Cluster has several masters. The numbers below are then sums, or of the slowest one.
  uint64_t masters = 0, masters_up = 0;
  std::string replication_id = {};
  uint64_t offset = 0;       // the stream is applied up to here
  uint64_t read_offset = 0;  // the stream is received up to here
  uint64_t lag_bytes = 0;    // what is known to exist and is not applied
  uint64_t last_io_ms = 0;   // when data from the master last arrived
  uint64_t down_since_ms = 0;
  uint64_t sync_bytes = 0, sync_bytes_all = 0;  // of a full sync; 0: size unknown
  runtime::ProgressStats receiving = {};        // the progress of that sync

  // `linked` is cluster::ReplicatedMaster::linked. It is used if another node has the link.
  bool is_link_up(bool linked) const { return link == Link::none ? linked : link == Link::up; }
};

}  // namespace quorate::redis
