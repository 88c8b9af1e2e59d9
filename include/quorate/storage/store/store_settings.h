// What a ShardStore is told of memory, disk and checkpoints, and what it counts. Units: bytes, ms,
// us.
#pragma once

#include <cstddef>
#include <cstdint>

#include "quorate/object/dot.h"
#include "quorate/object/key.h"
#include "quorate/storage/table/eviction.h"

namespace quorate::storage {

// Fixed for the life of the process.
struct StoreShape {
  unsigned shard = 0;
  unsigned shards = 1;
  unsigned databases = 16;
  object::ActorId actor{};
  uint64_t hash_seed = 0;

  unsigned slots() const { return (object::kSlots - shard + shards - 1) / shards; }
  // Whether the slot is this shard's.
  bool owns(uint16_t slot) const { return slot % shards == shard; }
};

struct CompressionSettings {
  static constexpr size_t kBytesMin = 64;  // of a value that may shrink
  bool on = false;
  uint64_t delay_ms = 10'000;        // for which a value is not used before it is compressed
  bool everything = false;           // for tests: also short values, and those that grow by it
  bool automatic = false;            // only while memory is short, and only where it pays
  uint64_t usable_memory_bytes = 0;  // the container's or machine's memory; 0 if unknown
};

// May change while the shard runs; sizes are this shard's share.
struct StoreSettings {
  uint64_t memory_bytes_max = 0;  // the shard's part; 0: unlimited
  uint64_t disk_bytes_max = 0;    // 0: unlimited; the whole node's
  EvictionSettings eviction;
  CompressionSettings compression;
  unsigned checkpoint_growth_percent = 100;
  uint64_t checkpoint_bytes_min = 64ull << 20;
  // Up to this size a checkpoint takes a slot in one turn, which saves it exactly as its clock
  // says: recovery then need not read its rows.
  uint32_t checkpoint_whole_slot_keys = 1024;
  // What takes longer than a turn should: a larger collection is saved in segments of a quarter of
  // this size, transferred in ranges, made on another thread when it is loaded, and given to
  // another key in parts.
  uint64_t large_collection_bytes = 512ull << 10;
  // Of rows that a checkpoint gathers before it has them committed.
  uint64_t checkpoint_batch_bytes = 4ull << 20;
};

struct StoreStatistics {
  uint64_t expired_keys = 0, evicted_keys = 0, demoted_keys = 0, loaded_keys = 0;
  uint64_t checkpoints_completed = 0, checkpoint_failures = 0;
  uint64_t checkpoint_rows_last = 0, checkpoint_us_last = 0;
  uint64_t checkpoint_completed_ms = 0;  // when the last one was; 0: none yet
  uint64_t damaged_rows = 0;
  // Of backlogs: segments that left memory, that came back, and that were read while the shard
  // waited.
  uint64_t segments_released = 0, segments_loaded = 0, segments_waited_for = 0;
};

// Of what is in memory.
struct CompressionStatistics {
  uint64_t values = 0, saved_bytes = 0;
  uint64_t waiting_values = 0;                      // until they are not used any more
  uint64_t dictionaries = 0, dictionary_bytes = 0;  // the whole node's
};

}  // namespace quorate::storage
