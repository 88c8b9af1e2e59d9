#include "quorate/session/connection/turn_limit.h"

#include <utility>

#include "quorate/runtime/assert.h"

namespace quorate::redis {

void TurnLimit::wait(runtime::Task write) {
  QUORATE_ASSERT(!has_room());
  full_at_ = 0;
  if (waiting_.empty()) loop_.post([this] { resume(); });
  waiting_.push_back(std::move(write));
}

// Runs waiting writes until they have added kBytes to the journal. Each stays in the queue while it
// runs, so that a nested wait() does not post a second resume().
void TurnLimit::resume() {
  full_at_ = log_.mark() + kBytes;
  while (!waiting_.empty() && has_room()) {
    waiting_.front()();
    waiting_.pop_front();
  }
  if (waiting_.empty()) return;
  full_at_ = 0;
  loop_.post([this] { resume(); });
}

}  // namespace quorate::redis
