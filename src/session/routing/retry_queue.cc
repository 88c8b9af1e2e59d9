#include "session/routing/retry_queue.h"

#include <algorithm>
#include <ranges>

namespace quorate::redis {
namespace {

constexpr uint64_t kResendUs = 20'000;
// A refused request is retried for at least this long, even if its first attempt has used up the
// timeout.
constexpr uint64_t kRetryUsMin = 1'000'000;

}  // namespace

// Counts the replies of a batch. Any reply extends the deadline for retries, unless a request has
// already timed out, because a series of large responses may take long in total.
void RetryQueue::note_replies(size_t replies) {
  round_.replies = is_retrying_ ? round_.replies + replies : replies;
  if (replies != 0 && !has_given_up_) deadline_us_ = clock_.monotonic_us() + kTimeoutUs;
}

bool RetryQueue::may_retry(BatchEnding why, uint64_t sent_us) {
  const uint64_t now_us = clock_.monotonic_us();
  if (!std::exchange(is_retrying_, true)) {
    deadline_us_ = std::max({deadline_us_, sent_us + kTimeoutUs, now_us + kRetryUsMin});
  }
  round_.has_unfinished = true;
  round_.has_refusal = round_.has_refusal || why != BatchEnding::skipped;
  // Only a failed request can time out. A skipped request counts as failed if this round has had no
  // reply and no refusal that explains the skip, so that it is not resent for ever.
  const bool has_failed =
      why == BatchEnding::refused ||
      (why == BatchEnding::skipped && round_.replies == 0 && !round_.has_refusal);
  if (!has_failed || now_us + kResendUs <= deadline_us_) return true;
  has_given_up_ = true;
  return false;
}

std::optional<uint64_t> RetryQueue::end_round() {
  const Round round = std::exchange(round_, {});
  if (retries_.empty()) {
    retries_.shrink_to_fit();
    is_retrying_ = has_given_up_ = was_refused_ = false;
    return std::nullopt;
  }
  // Only the requests that have come back in this round need sorting, because they are older than
  // all that were not sent.
  std::ranges::sort(retries_ | std::views::drop(sorted_), std::greater(),
                    [](const Retry& retry) { return retry.recipient.number; });
  sorted_ = retries_.size();
  window_ = round.has_unfinished ? std::max<size_t>(round.replies, 1) : 2 * window_;
  const bool is_refused = round.has_unfinished && round.replies == 0;
  const bool waits = std::exchange(was_refused_, is_refused) && is_refused && !has_given_up_;
  return waits ? kResendUs : 0;
}

void RetryQueue::pop() {
  retries_.pop_back();
  sorted_ = retries_.size();
}

bool RetryQueue::is_too_late_for_unhealthy_node() const {
  return clock_.monotonic_us() + kTimeoutUs >= deadline_us_ + kUnhealthyTimeoutUs;
}

}  // namespace quorate::redis
