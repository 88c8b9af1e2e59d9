#include "search/isolation_check.h"

#include <algorithm>
#include <utility>

#include "search/shard/transaction_trace.h"

namespace quorate::redis::search {

// A shard passes if no transaction has changed it between the start of this attempt and the end of
// its part. Either the last change is older than the whole attempt, or the previous one has seen
// it.
IsolationCheck::Verdict IsolationCheck::end_attempt(std::span<std::string> parts) {
  constexpr unsigned kAttemptsWithoutPause = 2;
  constexpr uint64_t kClockRateDivisor = 8;  // The clocks of nodes run at different rates.
  const uint64_t duration_us = now_us() - began_us_;
  std::vector<uint64_t> marks;
  bool is_isolated = true;
  for (std::string& part : parts) {
    const std::optional<TransactionStamp> stamp = TransactionStamp::take_from(part);
    if (!stamp) return Verdict::malformed;
    marks.push_back(stamp->mark);
    const bool is_old = stamp->age_us > duration_us + duration_us / kClockRateDivisor;
    is_isolated = is_isolated && (is_old || std::ranges::contains(marks_, stamp->mark));
  }
  if (is_isolated) return Verdict::isolated;
  marks_ = std::move(marks);
  if (pause_) return now_us() < pause_->end_us ? Verdict::repeat : Verdict::give_up;
  if (++failed_attempts_ >= kAttemptsWithoutPause) {
    pause_ = {static_cast<int64_t>(env_.random().next()), now_us() + ClientPause::kQueryPauseUs};
    set_paused(pause_->id, true);
  }
  return Verdict::repeat;
}

void IsolationCheck::end_pause() {
  if (const auto pause = std::exchange(pause_, std::nullopt)) set_paused(pause->id, false);
}

void IsolationCheck::set_paused(int64_t id, bool paused) {
  using Reach = ClientPause::Reach;
  client_pause_.set_by_query(id, paused, env_.clustered() ? Reach::cluster : Reach::node);
}

}  // namespace quorate::redis::search
