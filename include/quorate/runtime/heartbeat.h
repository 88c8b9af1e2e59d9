// Heartbeat tells other threads whether one thread has kept running. A thread that finds a long gap
// in its own work uses it to distinguish that from a pause of the whole process.
//
// Thread: one thread calls beat(), and any may call has_stopped(). Units: microseconds of the
// monotonic clock.
#pragma once

#include <atomic>
#include <cstdint>

namespace quorate::runtime {

class Heartbeat {
 public:
  // The thread counts as stopped if it does not beat for `gap_us`.
  explicit Heartbeat(uint64_t gap_us) : gap_us_(gap_us) {}

  void beat(uint64_t now_us) {
    if (is_overdue(now_us)) resumed_us_ = now_us;
    beat_us_ = now_us;
  }
  // Whether the thread has been stopped at any time between these two.
  bool has_stopped(uint64_t since_us, uint64_t now_us) const {
    return is_overdue(now_us) || resumed_us_ > since_us;
  }

 private:
  bool is_overdue(uint64_t now_us) const { return now_us >= beat_us_ + gap_us_; }

  const uint64_t gap_us_;
  std::atomic<uint64_t> beat_us_{0}, resumed_us_{0};
};

}  // namespace quorate::runtime
