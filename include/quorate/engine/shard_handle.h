// ShardHandle is the address of a shard of this process. It lets one shard send tasks to another,
// and gives no access to that shard's state: only a posted task receives its `Env`, which is
// ShardEnv or a class derived from it.
//
// ShardEnv::handle() makes handles. Thread: that of the shard that made the handle.
#pragma once

#include <utility>

#include "quorate/runtime/executor.h"

namespace quorate::redis {

class BatchRun;
class ShardEnv;

template <class Env>
class ShardHandle {
 public:
  // Whether this is the shard that made the handle.
  bool is_own() const { return is_own_; }
  runtime::Executor& executor() const { return *executor_; }
  // Calls `work` with the shard's `Env`, on the shard's thread. The call is queued even if
  // is_own(). The task is one pointer larger than `work`.
  template <class Work>
  void post(Work work) const {
    executor_->post([env = env_, work = std::move(work)]() mutable { work(*env); });
  }
  // Like post(), but calls `work` at once if is_own().
  template <class Work>
  void run_or_post(Work work) const {
    if (is_own_) return work(*env_);
    post(std::move(work));
  }

 private:
  friend class ShardEnv;
  // A run is constructed by its sender, and uses the `Env` only after it has reached the shard.
  friend class BatchRun;

  ShardHandle(Env& env, runtime::Executor& executor, bool own)
      : env_(&env), executor_(&executor), is_own_(own) {}

  Env* env_;
  runtime::Executor* executor_;
  bool is_own_;
};

}  // namespace quorate::redis
