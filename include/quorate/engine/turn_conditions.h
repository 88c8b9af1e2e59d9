// TurnConditions lets a coroutine wait for a condition that any event of its shard may fulfil. The
// conditions are checked at the end of each turn. Thread: the shard's.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <vector>

#include "quorate/runtime/async.h"

namespace quorate::redis {

class TurnConditions {
 public:
  using Condition = std::function<bool()>;
  static constexpr uint64_t kNoTimeout = 0;

  explicit TurnConditions(runtime::Loop& loop) : loop_(loop) {}

  // Returns false after the timeout. The coroutine resumes in a later task than the check.
  runtime::Async<bool> until(Condition holds, uint64_t timeout_us);
  void end_turn() {
    if (!waiters_.empty()) [[unlikely]]
      check();
  }

 private:
  struct Waiter;

  void check();

  runtime::Loop& loop_;
  std::vector<std::weak_ptr<Waiter>> waiters_;
};

}  // namespace quorate::redis
