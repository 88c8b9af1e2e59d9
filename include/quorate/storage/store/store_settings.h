// The settings of a ShardStore for memory, disk, compression and checkpoints, and its statistics.
// These are plain values. Units: bytes, ms and us, as the names say.
#pragma once

#include <cstddef>
#include <cstdint>
#include <vector>

#include "quorate/object/dot.h"
#include "quorate/object/key.h"
#include "quorate/storage/table/eviction.h"

namespace quorate::storage {

// These do not change while the process runs.
struct StoreShape {
  unsigned shard = 0;
  unsigned shards = 1;
  unsigned databases = 16;
  object::ActorId actor{};
  uint64_t hash_seed = 0;
  bool is_persistent = true;  // If not, no checkpoint runs, and no key ever leaves memory.

  unsigned slots() const { return (object::kSlots - shard + shards - 1) / shards; }
  // Whether the slot is this shard's.
  bool owns(uint16_t slot) const { return slot % shards == shard; }
};

struct CompressionSettings {
  static constexpr size_t kBytesMin = 64;  // shorter values are not compressed
  bool on = false;
  uint64_t delay_ms = 10'000;        // how long a value must be unused before it is compressed
  bool everything = false;           // for tests: also short values, and those that grow by it
  bool automatic = false;            // only while memory is short, and only where it pays
  uint64_t usable_memory_bytes = 0;  // the container's or machine's memory; 0 if unknown
};

// The memory limit and the policy of one database (key_pools.h).
struct DatabaseLimit {
  uint16_t db = 0;
  uint64_t bytes_max = 0;  // the whole node's
  EvictionSettings eviction;

  bool operator==(const DatabaseLimit&) const = default;
};

// These may change while the shard runs.
struct StoreSettings {
  uint64_t memory_bytes_max = 0;  // the shard's part; 0: unlimited
  uint64_t disk_bytes_max = 0;    // 0: unlimited; the whole node's
  // The shard's part of the limit that applies without memory_bytes_max, or 0. It is derived from
  // the container's limit, and only moves keys to disk: it neither evicts nor refuses writes.
  uint64_t derived_bytes_max = 0;
  EvictionSettings eviction;  // for the databases without a limit of their own
  std::vector<DatabaseLimit> database_limits;
  // A Redis master decides which keys exist, so keys are demoted whatever the eviction policy is.
  bool replicates_master = false;
  CompressionSettings compression;
  unsigned checkpoint_growth_percent = 100;
  uint64_t checkpoint_bytes_min = 64ull << 20;
  // A checkpoint copies a slot of up to this many keys in one turn. The rows then match the saved
  // clock exactly, so recovery need not read them.
  uint32_t checkpoint_whole_slot_keys = 1024;
  // A larger collection would take too long for one turn. It is saved in segments of a quarter of
  // this size, transferred in ranges, decoded on another thread when it is loaded, and copied to
  // another key in parts.
  uint64_t large_collection_bytes = 512ull << 10;
  // A checkpoint gathers this many bytes of rows before it commits them.
  uint64_t checkpoint_batch_bytes = 4ull << 20;
  // The rows on disk are read this long after a start, and again this long after each pass, to find
  // damage that no command has met. A period of 0 turns that off.
  uint64_t scrub_delay_us = 0, scrub_period_us = 0;

  // Returns the limit, of either kind, to which the shard keeps its memory, or 0 if there is none.
  uint64_t resident_bytes_max() const {
    return memory_bytes_max != 0 ? memory_bytes_max : derived_bytes_max;
  }
};

enum class ReachedLimit : uint8_t { none, memory, database, disk };

struct StoreStatistics {
  uint64_t expired_keys_active = 0;  // those of expired_keys that no command has found
  uint64_t expired_fields = 0, expired_fields_active = 0;  // likewise for the fields of hashes
  uint64_t expired_keys = 0, evicted_keys = 0, demoted_keys = 0, loaded_keys = 0;
  std::vector<uint64_t> evicted_by_database;
  // The keys that this node has asked their leaders to evict, and those that were kept.
  uint64_t eviction_requests = 0, eviction_requests_vetoed = 0;
  // These count the keys that were created since eviction began, and estimate how many of them a
  // cache of twice the size would still have had.
  uint64_t refilled_keys = 0, refilled_ghosts = 0;
  uint64_t checkpoints_completed = 0, checkpoint_failures = 0;
  uint64_t checkpoint_rows_last = 0, checkpoint_us_last = 0;
  uint64_t checkpoint_completed_ms = 0;  // the time of the last one, or 0
  uint64_t damaged_rows = 0;
  // These count the segments of backlogs that left memory, that were loaded again, and that were
  // read while the shard was blocked.
  uint64_t segments_released = 0, segments_loaded = 0, segments_waited_for = 0;
};

// These describe the values in memory.
struct CompressionStatistics {
  uint64_t values = 0, saved_bytes = 0;
  uint64_t waiting_values = 0;                      // queued for compression
  uint64_t dictionaries = 0, dictionary_bytes = 0;  // the whole node's
};

}  // namespace quorate::storage
