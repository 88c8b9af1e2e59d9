#include "quorate/coordinator/replication/send_window_queue.h"

#include <algorithm>
#include <utility>

namespace quorate::coordinator {
namespace {

constexpr uint64_t kSendWindowCheckUs = 500'000;

}  // namespace

SendWindowQueue::SendWindowQueue(runtime::Loop& loop, Replicator& replicator)
    : loop_(loop), replicator_(replicator) {
  replicator_.on_send_window_open([this] { resume(); });
}

bool SendWindowQueue::are_open(const Slots& slots) const {
  return std::ranges::all_of(slots,
                             [this](uint16_t slot) { return replicator_.send_window_open(slot); });
}

void SendWindowQueue::when_open(Slots slots, runtime::Task task) {
  if (waiters_.empty() && are_open(slots)) return task();
  waiters_.push_back({std::move(slots), std::move(task)});
  arm_timer();
}

// Runs the waiting writes one at a time, and checks the send window again after each, because its
// changes may have filled it.
void SendWindowQueue::resume() {
  while (!waiters_.empty() && are_open(waiters_.front().slots)) {
    runtime::Task task = std::move(waiters_.front().task);
    waiters_.pop_front();
    task();
  }
  arm_timer();
}

// A timer is needed because no event occurs when a replica begins to count as stalled.
void SendWindowQueue::arm_timer() {
  if (waiters_.empty()) return timer_.reset();
  loop_.start_once(timer_, kSendWindowCheckUs, [this] { resume(); });
}

}  // namespace quorate::coordinator
