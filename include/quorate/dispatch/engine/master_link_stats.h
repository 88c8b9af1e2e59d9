// MasterLinkStats: how far the node is that replicates a Redis or Valkey for the cluster.
//
// Thread: those of shard 0; copies any. Units: bytes, Unix ms.
#pragma once

#include <cstdint>
#include <string>

#include "quorate/runtime/progress.h"

namespace quorate::redis {

struct MasterLinkStats {
  enum class Link : uint8_t { none, connecting, syncing, loading, up };

  Link link = Link::none;  // none: another node follows, or the cluster does not
  std::string replication_id = {};
  uint64_t offset = 0;       // of the stream, up to which all is applied
  uint64_t read_offset = 0;  // … and what has come
  uint64_t heard_ms = 0;     // when the master said something last
  uint64_t down_since_ms = 0;
  uint64_t sync_bytes = 0, sync_bytes_all = 0;  // of the keys that come; 0: their size is unknown
  runtime::ProgressStats receiving = {};        // of these keys

  // `linked`: cluster::FollowedMaster::linked, which counts if another node follows the master.
  bool is_link_up(bool linked) const { return link == Link::none ? linked : link == Link::up; }
};

}  // namespace quorate::redis
