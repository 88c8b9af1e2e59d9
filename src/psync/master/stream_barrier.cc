#include "quorate/psync/master/stream_barrier.h"

#include <algorithm>

namespace quorate::redis {
namespace {

// The limit of the pause doubles after every four attempts in which it was too short. The delay
// after such an attempt keeps clients running for at least nine tenths of the time.
constexpr uint64_t kFirstPointPauseMs = 30;
constexpr unsigned kAttemptsPerPause = 4, kPauseDoublingsMax = 6;
constexpr uint64_t kDelayPerPause = 9;
constexpr uint64_t kPointRefusalDelayMs = 50;  // after a refusal that has paused no client
constexpr uint64_t kPointFailureDelayMs = 1000;

uint64_t point_pause_ms(unsigned failed_pauses) {
  return kFirstPointPauseMs << std::min(failed_pauses / kAttemptsPerPause, kPauseDoublingsMax);
}

}  // namespace

runtime::Async<StreamBarrier::Outcome> StreamBarrier::pass() {
  using Kind = SnapshotResponse::Kind;
  observed_.reset();
  const SnapshotRequest prepare{.step = SnapshotRequest::Step::prepare_restore_point,
                                .pause_us = point_pause_ms(failed_pauses_) * 1000,
                                .for_replica = true};
  barrier_ = std::make_unique<SnapshotBarrier>(env_, snapshots_, prepare,
                                               [this] { return is_stream_unchanged(); });
  SnapshotResponse response = co_await barrier_->pass();
  end_barrier(barrier_);
  if (!response.is_refusal()) {
    failed_pauses_ = 0;
    co_return Outcome{.time_ms = observed_ms_};
  }
  uint64_t delay_ms = kPointRefusalDelayMs;
  if (response.kind == Kind::changed) delay_ms = kDelayPerPause * point_pause_ms(failed_pauses_++);
  if (response.kind > Kind::unavailable) delay_ms = kPointFailureDelayMs;
  co_return Outcome{.refusal = std::move(response.bytes), .delay_ms = delay_ms};
}

// The shards confirm that the stream has all their changes, but one whose pause has timed out may
// have added more since.
bool StreamBarrier::is_stream_unchanged() {
  const StreamState state = state_();
  if (std::exchange(observed_, state) == state) return !state.flush_pending;
  observed_ms_ = env_.loop().clock().wall_ms();
  return false;
}

void StreamBarrier::reset() {
  end_barrier(barrier_);
  failed_pauses_ = 0;
}

}  // namespace quorate::redis
