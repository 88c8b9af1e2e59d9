// DiskJobs runs blocking jobs, such as writes of small files, one at a time on a disk thread.
//
// The control thread must not block on a slow disk, because other nodes suspect a member that does
// not respond to probes. Thread: that of the executor `here`.
#pragma once

#include <deque>
#include <memory>

#include "quorate/runtime/error.h"
#include "quorate/runtime/executor.h"

namespace quorate::runtime {

class DiskJobs {
 public:
  using Job = std::move_only_function<Status()>;
  using Done = std::move_only_function<void(Status)>;

  DiskJobs(Executor& here, Executor& disk) : here_(here), disk_(disk) {}

  bool busy() const { return busy_; }
  // Calls `task` at once if no job is running. Otherwise `task` is queued behind the running job
  // and earlier tasks.
  void when_idle(Task task);
  // Runs `job` on the disk thread, and then `done` on this thread in a later turn. REQUIRES:
  // !busy().
  void run(Job job, Done done);
  // Blocks until the running job has finished. Its `done` is still called later.
  void wait();

 private:
  void run_waiting();

  Executor& here_;
  Executor& disk_;
  bool busy_ = false;
  std::deque<Task> waiting_;
  std::shared_ptr<void> alive_ = std::make_shared<int>();
};

}  // namespace quorate::runtime
