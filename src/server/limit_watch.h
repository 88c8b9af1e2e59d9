// LimitWatch notices when the memory or the cores that the process may use change, as after
// `docker update` or the resize of a pod. Thread: the control thread, except for cores().
#pragma once

#include <atomic>
#include <cstdint>
#include <memory>

#include "quorate/config/config.h"
#include "quorate/runtime/loop.h"

namespace quorate::server {

class LimitWatch {
 public:
  // Records the current limits. Call it before settings are derived from them.
  void read(const Config& config);
  // Calls `changed` within a few seconds if a limit differs from the one that read() has recorded.
  // REQUIRES: `loop` outlives this object.
  void start(runtime::Loop& loop, runtime::Task changed);

  // Returns `usable-cores`, or else the recorded number of cores.
  unsigned cores() const { return cores_.load(); }

 private:
  uint64_t system_bytes_ = 0;
  unsigned system_cores_ = 0;
  std::atomic<unsigned> cores_{1};
  std::unique_ptr<runtime::Timer> timer_;
};

}  // namespace quorate::server
