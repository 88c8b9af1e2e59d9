#include "quorate/engine/turn_conditions.h"

#include <utility>

namespace quorate::redis {

struct TurnConditions::Waiter {
  Condition holds;
  std::function<void(bool)> resume;
};

runtime::Async<bool> TurnConditions::until(Condition holds, uint64_t timeout_us) {
  if (holds()) co_return true;
  runtime::Future<bool> has_held(loop_);
  if (timeout_us != kNoTimeout) has_held.set_after(timeout_us, false);
  const auto waiter = std::make_shared<Waiter>(Waiter{std::move(holds), has_held.setter()});
  waiters_.push_back(waiter);
  co_return co_await has_held;
}

void TurnConditions::check() {
  std::erase_if(waiters_, [](const std::weak_ptr<Waiter>& weak) {
    const std::shared_ptr<Waiter> waiter = weak.lock();
    if (waiter == nullptr) return true;
    if (!waiter->holds()) return false;
    waiter->resume(true);
    return true;
  });
}

}  // namespace quorate::redis
