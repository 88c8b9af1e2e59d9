// An Executor runs tasks. Posting a task is the only way in which one thread of Quorate calls
// another.
//
// An Executor is the mailbox of a thread in production, or of an actor in the simulator. Tasks from
// one thread run in the order in which they were posted; tasks from different threads interleave.
// post() may be called from any thread and never blocks. It wakes the receiver once per batch, not
// once per task. Tasks that are still queued when the executor ends are destroyed without running.
#pragma once

#include <functional>

namespace quorate::runtime {

using Task = std::move_only_function<void()>;

class Executor {
 public:
  virtual ~Executor() = default;
  virtual void post(Task task) = 0;
};

}  // namespace quorate::runtime
