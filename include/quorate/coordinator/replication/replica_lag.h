// ReplicaLag detects a replica that acknowledges changes much later than the others do, so that it
// gets no read lease. One late acknowledgement is tolerated, since any process is descheduled now
// and then. Thread: the shard's. Units: microseconds.
#pragma once

#include <cstdint>

namespace quorate::coordinator {

class ReplicaLag {
 public:
  static constexpr uint64_t kLateUs = 25'000;
  // A replica is slow once all its acknowledgements have been late for this long.
  static constexpr uint64_t kToleratedUs = 100'000;
  static constexpr uint64_t kPenaltyUs = 3'000'000;

  // Records an acknowledgement by this replica. `overtaken_us` is when another replica acknowledged
  // the same log entry, or 0 if none has.
  void acknowledged(uint64_t overtaken_us, uint64_t now_us) {
    if (overtaken_us == 0 || now_us < overtaken_us + kLateUs) {
      late_since_us_ = 0;
      return;
    }
    if (late_since_us_ == 0) late_since_us_ = overtaken_us;
    if (now_us >= late_since_us_ + kToleratedUs) slow_until_us_ = now_us + kPenaltyUs;
  }

  // Whether the replica counts as slow now. `overtaken_us` is when another replica acknowledged the
  // oldest log entry that this replica has not, or 0 if none has.
  bool is_slow(uint64_t overtaken_us, uint64_t now_us) const {
    return now_us < slow_until_us_ || (overtaken_us != 0 && now_us >= overtaken_us + kToleratedUs);
  }

 private:
  uint64_t late_since_us_ = 0, slow_until_us_ = 0;
};

}  // namespace quorate::coordinator
