// RefusalWatch reports an event when a shard begins to refuse requests, and one when it has ended.
// It follows the counters of errors, so the path of a request does not know it. Thread: the
// shard's.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>

#include "quorate/engine/shard_engine.h"

namespace quorate::redis {

class RefusalWatch {
 public:
  static constexpr size_t kCodes = 4;

  void each_second(ShardEngine& engine);

 private:
  struct Episode {
    uint64_t counted = 0;  // the counter a second ago
    uint64_t errors = 0;   // It is 0 between episodes.
    uint64_t seconds = 0, quiet_seconds = 0;
  };

  std::array<Episode, kCodes> episodes_;
};

}  // namespace quorate::redis
