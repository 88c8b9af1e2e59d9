#include "quorate/runtime/disk_jobs.h"

#include <utility>

#include "quorate/runtime/uv_loop.h"

namespace quorate::runtime {

void DiskJobs::when_idle(Task task) {
  waiting_.push_back(std::move(task));
  run_waiting();
}

void DiskJobs::run_waiting() {
  while (!busy_ && !waiting_.empty()) {
    Task next = std::move(waiting_.front());
    waiting_.pop_front();
    next();
  }
}

void DiskJobs::run(Job job, Done done) {
  busy_ = true;
  disk_.post([this, &here = here_, alive = std::weak_ptr<void>(alive_), job = std::move(job),
              done = std::move(done)]() mutable {
    here.post([this, alive = std::move(alive), status = job(), done = std::move(done)]() mutable {
      if (alive.expired()) return;
      busy_ = false;
      done(std::move(status));
      run_waiting();
    });
  });
}

void DiskJobs::wait() {
  run_and_wait([this](Executor& caller) { disk_.post([&caller] { caller.post([] {}); }); });
}

}  // namespace quorate::runtime
