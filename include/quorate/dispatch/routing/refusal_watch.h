// RefusalWatch logs an event when a shard begins to fail requests with errors such as -NOQUORUM or
// -OOM, and when that ends. It polls the error counters once a second. Thread: the shard's.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>

#include "quorate/engine/shard_env.h"

namespace quorate::redis {

class RefusalWatch {
 public:
  static constexpr size_t kCodes = 4;

  void each_second(ShardEnv& env);

 private:
  struct Episode {
    uint64_t counted = 0;  // the counter a second ago
    uint64_t errors = 0;   // errors since the refusals began; 0 after they have ended
    uint64_t seconds = 0, quiet_seconds = 0;
  };

  std::array<Episode, kCodes> episodes_;
};

}  // namespace quorate::redis
