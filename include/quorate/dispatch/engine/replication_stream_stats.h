// ReplicationStreamStats: the stream of changes that this node sends, and its readers. Thread:
// values.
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
    uint64_t offset = 0;  // up to which it has read, as it says
    uint64_t lag_s = 0;   // since it said so
  };

  std::string replication_id = {};        // empty: another shard knows
  bool running = false;                   // a replica has asked for the stream
  uint64_t first_offset = 0, offset = 0;  // what is kept of it
  uint64_t copies = 0;                    // readers that got all keys
  uint64_t resumptions = 0, refused_resumptions = 0;
  std::vector<Reader> readers = {};
};

}  // namespace quorate::redis
