// ShardHandle is the address of a shard of this process. It lets one shard send tasks to another,
// and gives no access to that shard's state: only a posted task receives the ShardEngine.
//
// ShardEngine::engine() makes handles. Thread: that of the engine that made the handle.
#pragma once

#include <utility>

#include "quorate/runtime/executor.h"

namespace quorate::redis {

class BatchRun;
class ShardEngine;

class ShardHandle {
 public:
  // Whether this is the shard whose engine made the handle.
  bool is_own() const { return is_own_; }
  runtime::Executor& executor() const { return *executor_; }
  // Calls `work` with the shard's engine, on the shard's thread. The call is queued even if
  // is_own(). The task is one pointer larger than `work`.
  template <class Work>
  void post(Work work) const {
    executor_->post([engine = engine_, work = std::move(work)]() mutable { work(*engine); });
  }
  // Like post(), but calls `work` at once if is_own().
  template <class Work>
  void run_or_post(Work work) const {
    if (is_own_) return work(*engine_);
    post(std::move(work));
  }

 private:
  friend class ShardEngine;
  // A run is constructed by its sender, and uses the engine only after it has reached the shard.
  friend class BatchRun;

  ShardHandle(ShardEngine& engine, runtime::Executor& executor, bool own)
      : engine_(&engine), executor_(&executor), is_own_(own) {}

  ShardEngine* engine_;
  runtime::Executor* executor_;
  bool is_own_;
};

}  // namespace quorate::redis
