// TurnLimit limits how much a shard writes to its journal in one turn (pass of the event loop).
// Once the turn's journal batch has kBytes, further writes wait for a later turn, in the order of
// their arrival.
//
// It counts the journal and not the requests, because a short request such as COPY may write a long
// record. A single command, script or transaction is never interrupted. Thread: the shard's.
#pragma once

#include <cstdint>
#include <deque>

#include "quorate/runtime/loop.h"
#include "quorate/storage/store/change_log.h"

namespace quorate::redis {

class TurnLimit {
 public:
  static constexpr uint64_t kBytes = 4 << 20;

  // REQUIRES: both outlive this object, and the loop runs no task after this object is destroyed.
  TurnLimit(runtime::Loop& loop, const storage::ChangeLog& log) : loop_(loop), log_(log) {}

  // Whether a write may start now.
  bool has_room() const { return log_.mark() < full_at_; }
  // Calls `write` in a later pass of the event loop, when has_room(). REQUIRES: !has_room() now.
  void wait(runtime::Task write);
  // Allows another kBytes, unless writes wait. Call it after each pass has written the journal.
  void end_turn() {
    if (waiting_.empty()) full_at_ = log_.mark() + kBytes;
  }

 private:
  void resume();

  runtime::Loop& loop_;
  const storage::ChangeLog& log_;
  // The position in the change log at which has_room() becomes false. It is 0 while writes wait, so
  // that new ones cannot overtake them.
  uint64_t full_at_ = log_.mark() + kBytes;
  std::deque<runtime::Task> waiting_;  // A call of resume() is posted unless it is empty.
};

}  // namespace quorate::redis
