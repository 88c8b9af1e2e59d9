// CommitLatency measures how long turns (Raft's log entries) wait for their quorums. Thread: the
// shard's.
#pragma once

#include <cstdint>
#include <deque>

#include "quorate/coordinator/replication/latency_histogram.h"

namespace quorate::coordinator {

class CommitLatency {
 public:
  // Records when a log entry began to wait. Call it for each, in the order of their numbers.
  void note_opened(uint64_t now_us) { opened_us_.push_back(now_us); }
  // Records the latency of the log entries before `first_pending_turn`, which no longer wait.
  void note_resolved(uint64_t first_pending_turn, uint64_t now_us) {
    for (; !opened_us_.empty() && first_opened_ < first_pending_turn; ++first_opened_) {
      histogram_.record(now_us - opened_us_.front());
      opened_us_.pop_front();
    }
  }
  const LatencyHistogram& histogram() const { return histogram_; }

 private:
  LatencyHistogram histogram_;
  std::deque<uint64_t> opened_us_;  // when each pending log entry began to wait
  uint64_t first_opened_ = 1;       // the number of the first of those entries
};

}  // namespace quorate::coordinator
