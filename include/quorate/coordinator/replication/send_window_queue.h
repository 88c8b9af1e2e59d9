// SendWindowQueue holds back writes, in the order of their arrival, while replicas do not keep up
// (Replicator::send_window_open()). Thread: the shard's.
#pragma once

#include <boost/container/small_vector.hpp>
#include <cstdint>
#include <deque>
#include <memory>

#include "quorate/coordinator/replication/replicator.h"
#include "quorate/runtime/loop.h"

namespace quorate::coordinator {

class SendWindowQueue {
 public:
  using Slots = boost::container::small_vector<uint16_t, 4>;

  // REQUIRES: both arguments outlive this object.
  SendWindowQueue(runtime::Loop& loop, Replicator& replicator);

  bool is_open(uint16_t slot) const {
    return waiters_.empty() && replicator_.send_window_open(slot);
  }
  // Calls `task`, at once or later, when the windows of all the slots are open.
  void when_open(Slots slots, runtime::Task task);
  // Resumes the writes that wait, as far as the windows are open.
  void resume();

 private:
  struct Waiter {
    Slots slots;
    runtime::Task task;
  };

  bool are_open(const Slots& slots) const;
  void arm_timer();

  runtime::Loop& loop_;
  Replicator& replicator_;
  std::deque<Waiter> waiters_;
  std::unique_ptr<runtime::Timer> timer_;  // runs while there are waiters
};

}  // namespace quorate::coordinator
