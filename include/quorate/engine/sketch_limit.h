// The limits on the size of a Bloom filter or a count-min sketch, and on the work of a batch.
// Thread: the shard's.
#pragma once

#include <cstddef>

#include "quorate/engine/command_context.h"
#include "quorate/engine/shard_env.h"

namespace quorate::redis {

// This is the default of proto-max-bulk-len.
inline constexpr size_t kSketchBytesMax = size_t{512} << 20;

// What a command with many items does to a filter or sketch.
struct SketchWork {
  size_t items = 0;
  size_t probes_per_item = 0;  // the bits or counters that an item reads
  size_t written_bytes = 0;    // an upper bound for the pieces that change
};

// Replies with an error and returns true, unless the command is a write of a master or of an
// append-only file, which must do what it did there.
inline bool refuses_batch(CommandContext& context) {
  ShardEnv& env = context.env;
  if (context.spec.may_write() &&
      (env.availability().loading() || env.cluster().view().followed())) {
    return false;
  }
  context.reply.error("ERR too many items for one command: send them in smaller batches");
  return true;
}

// Calls refuses_batch() if the work would stall the shard.
inline bool refuses_work(CommandContext& context, const SketchWork& work) {
  constexpr size_t kProbesMin = 8'000'000, kProbesPerItem = 64, kWrittenBytesMax = size_t{20} << 20;
  const bool is_small =
      work.written_bytes <= kWrittenBytesMax &&
      work.items * work.probes_per_item <= kProbesMin + work.items * kProbesPerItem;
  return !is_small && refuses_batch(context);
}

}  // namespace quorate::redis
