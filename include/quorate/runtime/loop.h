// Loop is the interface to one thread's event loop for the modules above runtime.
//
// A *turn* is one pass of the loop: it reads and handles input, runs due timers and posted tasks,
// and then runs the turn-end hook once. A shard writes its journal and flushes its replies in that
// hook, so each happens once per turn. Thread: the loop's own, except for post().
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <utility>

#include "quorate/runtime/clock.h"
#include "quorate/runtime/executor.h"

namespace quorate::runtime {

// Destroying a timer cancels it.
class Timer {
 public:
  virtual ~Timer() = default;
};

class Loop : public Executor {
 public:
  virtual const Clock& clock() const = 0;
  // Calls `task` after `delay_us`, never sooner, then every `repeat_us` if that is not 0.
  // Resolution: 1 ms in production.
  [[nodiscard]] virtual std::unique_ptr<Timer> start_timer(uint64_t delay_us, uint64_t repeat_us,
                                                           Task task) = 0;
  // Starts a one-shot timer unless `timer` is running already. `timer` is null again when `work` is
  // called. REQUIRES: `timer` is not moved while it runs.
  template <class Work>
  void start_once(std::unique_ptr<Timer>& timer, uint64_t delay_us, Work work) {
    if (timer != nullptr) return;
    timer = start_timer(delay_us, 0, [&timer, work = std::move(work)]() mutable {
      const auto fired = std::move(timer);
      work();
    });
  }
  virtual void set_turn_end(Task hook) = 0;
  // The time since the turn began. Work that can be spread over several turns checks this
  // periodically, because slow memory or a slow disk can make any fixed number of items take too
  // long.
  virtual uint64_t turn_us() const = 0;
};

}  // namespace quorate::runtime
