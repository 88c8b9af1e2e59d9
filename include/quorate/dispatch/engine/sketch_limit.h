// The limit on the size of a Bloom filter or a count-min sketch. Thread: the shard's.
#pragma once

#include <cstddef>

#include "quorate/cluster/data_format.h"
#include "quorate/dispatch/engine/shard_engine.h"

namespace quorate::redis {

// This is the default of proto-max-bulk-len.
inline constexpr size_t kSketchBytesMax = size_t{512} << 20;

// Release 0.12.1 would take a larger filter for an empty one.
inline size_t sketch_bytes_max(ShardEngine& engine) {
  const coordinator::ShardCluster* const shard = engine.shard_cluster();
  const bool is_upgraded = shard == nullptr || shard->all_can_read(cluster::kElectionsFormat);
  return is_upgraded ? kSketchBytesMax : size_t{128} << 20;
}

}  // namespace quorate::redis
