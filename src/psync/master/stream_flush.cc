#include "quorate/psync/master/stream_flush.h"

namespace quorate::redis {
namespace {

// An attempt also pauses reads, so they run for at least half of the time.
constexpr uint64_t kStreamFlushPauseUs = 50'000;

}  // namespace

// A barrier that has begun may have missed changes, so it begins again.
void StreamFlush::start(Done done) {
  waiters_.push_back(std::move(done));
  deadline_us_ = engine_.loop().clock().monotonic_us() + kTimeoutUs;
  retry_ = nullptr;
  end_barrier();
  attempt();
}

void StreamFlush::attempt() {
  if (!stream_.has_replicas()) return finish({});
  barrier_ = std::make_shared<SnapshotBarrier>(
      engine_,
      SnapshotRequest{.step = SnapshotRequest::Step::prepare_restore_point,
                      .pause_us = kStreamFlushPauseUs,
                      .for_replica = true},
      [this] { return !stream_.has_pending_flushdb(); });
  barrier_->pass([this](const SnapshotResponse& outcome) { attempt_ended(outcome); });
}

void StreamFlush::attempt_ended(const SnapshotResponse& outcome) {
  end_barrier();
  if (!outcome.is_refusal()) return finish({});
  if (engine_.loop().clock().monotonic_us() >= deadline_us_) {
    return finish(runtime::fail(outcome.bytes));
  }
  // This may run inside the timer's callback, so the timer is destroyed later.
  engine_.loop().post([old = std::move(retry_)] {});
  retry_ = engine_.loop().start_timer(kStreamFlushPauseUs, 0, [this] { attempt(); });
}

void StreamFlush::end_barrier() {
  if (barrier_ != nullptr) std::exchange(barrier_, nullptr)->notify_all(SnapshotRequest::Step::end);
}

void StreamFlush::finish(const runtime::Status& status) {
  for (Done& done : std::exchange(waiters_, {})) done(status);
}

}  // namespace quorate::redis
