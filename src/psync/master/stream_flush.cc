#include "quorate/psync/master/stream_flush.h"

namespace quorate::redis {
namespace {

// An attempt also pauses reads, so they run for at least half of the time.
constexpr uint64_t kStreamFlushPauseUs = 50'000;

}  // namespace

// A barrier that has begun may have missed changes, so it begins again.
void StreamFlush::start(Done done) {
  waiters_.push_back(std::move(done));
  running_ = run();
  end_barrier(barrier_);
  running_.start();
}

runtime::Async<void> StreamFlush::run() {
  const runtime::Clock& clock = env_.loop().clock();
  const uint64_t deadline_us = clock.monotonic_us() + kTimeoutUs;
  const SnapshotRequest prepare{.step = SnapshotRequest::Step::prepare_restore_point,
                                .pause_us = kStreamFlushPauseUs,
                                .for_replica = true};
  runtime::Status status;
  while (stream_.has_replicas()) {
    barrier_ = std::make_unique<SnapshotBarrier>(env_, snapshots_, prepare,
                                                 [this] { return !stream_.has_pending_flushdb(); });
    const SnapshotResponse outcome = co_await barrier_->pass();
    end_barrier(barrier_);
    if (!outcome.is_refusal()) break;
    if (clock.monotonic_us() >= deadline_us) {
      status = runtime::fail(outcome.bytes);
      break;
    }
    co_await runtime::delay(env_.loop(), kStreamFlushPauseUs);
  }
  // A waiter may start the next flush, which destroys this coroutine.
  env_.loop().post([waiters = std::exchange(waiters_, {}), status]() mutable {
    for (Done& done : waiters) done(status);
  });
}

}  // namespace quorate::redis
