// Work: one of several things that are done at the same time on one loop, written as if it were
// alone. While it waits, for instance for a reply, the others go on. Thread: that of the loop.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <utility>

#include "quorate/runtime/error.h"
#include "quorate/runtime/fiber.h"
#include "quorate/runtime/loop.h"

namespace quorate::redis {

class Work {
 public:
  static constexpr size_t kStackBytes = size_t{256} << 10;

  // Begins on a later turn. `ended` is called on one behind the end, and may destroy this.
  Work(runtime::Loop& loop, std::function<void(Work&)> run, runtime::Task ended)
      : loop_(loop),
        ended_(std::move(ended)),
        fiber_(kStackBytes, [this, run = std::move(run)] { run(*this); }) {
    resume();
  }

  runtime::Loop& loop() { return loop_; }
  // Until go_on() is called, or was. It may be called more often than is waited for: look at what
  // was waited for. REQUIRES: called by the work.
  void wait() {
    if (std::exchange(called_, false)) return;
    waits_ = true;
    fiber_.leave();
  }
  void go_on() {
    if (std::exchange(waits_, false)) {
      resume();
    } else {
      called_ = true;
    }
  }
  void sleep(uint64_t us) {
    bool over = false;
    const auto timer = loop_.start_timer(us, 0, [&] {
      over = true;
      go_on();
    });
    while (!over) wait();
  }

 private:
  void resume() {
    loop_.post([this] {
      if (fiber_.resume()) loop_.post(std::move(ended_));
    });
  }

  runtime::Loop& loop_;
  runtime::Task ended_;
  bool waits_ = false, called_ = false;
  runtime::Fiber fiber_;
};

// Calls job->run(work), and `done` with the status that it returns.
template <class Job>
void run_job(std::shared_ptr<Job> job, runtime::Loop& loop,
             std::function<void(runtime::Status)> done) {
  struct Running {
    runtime::Status status;
    std::optional<Work> work;
  };
  const auto running = std::make_shared<Running>();
  running->work.emplace(
      loop, [job, &status = running->status](Work& work) { status = job->run(work); },
      [running, done = std::move(done)] { done(running->status); });
}

}  // namespace quorate::redis
