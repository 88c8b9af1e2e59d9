#include "server/limit_watch.h"

#include <utility>

#include "quorate/runtime/resource_limits.h"

namespace quorate::server {

void LimitWatch::read(const Config& config) {
  system_bytes_ = runtime::usable_memory();
  system_cores_ = runtime::usable_cores();
  cores_ = config.usable_cores != 0 ? config.usable_cores : system_cores_;
}

void LimitWatch::start(runtime::Loop& loop, runtime::Task changed) {
  constexpr uint64_t kPeriodUs = 2'000'000;
  timer_ = loop.start_timer(kPeriodUs, kPeriodUs, [this, changed = std::move(changed)]() mutable {
    // Without a free descriptor, the limits would seem to have been lifted.
    if (!runtime::can_open_files(1)) return;
    if (runtime::usable_memory() != system_bytes_ || runtime::usable_cores() != system_cores_) {
      changed();
    }
  });
}

}  // namespace quorate::server
