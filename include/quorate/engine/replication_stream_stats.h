// ReplicationStreamStats describes the replication stream that this node sends, and the Redis
// replicas that read it. Thread: a value type.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

namespace quorate::redis {

struct ReplicationStreamStats {
  struct Reader {
    enum class Stage : uint8_t { waits, copies, reads };

    std::string address;
    uint16_t port = 0;
    Stage stage{};
    uint64_t offset = 0;  // as acknowledged by the replica
    uint64_t lag_s = 0;   // since that acknowledgement
  };

  std::string replication_id = {};        // empty except on shard 0
  bool running = false;                   // a replica has asked for the stream
  uint64_t first_offset = 0, offset = 0;  // the range of the backlog
  uint64_t copies = 0;                    // full syncs
  uint64_t partial_syncs = 0, refused_partial_syncs = 0;
  uint64_t backups = 0;          // the readers that are continuous backups
  uint64_t backup_time_ms = 0;   // the newest restore point that one of them has stored
  bool has_base_failed = false;  // A recent RDB file for a backup or a replica has failed.
  std::vector<Reader> readers = {};
};

}  // namespace quorate::redis
