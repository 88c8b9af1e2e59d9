// RetryQueue has the requests of a Pipeline that have not run, and decides whether, when and how
// many of them are sent again.
//
// They are sent in their original order, in rounds. A round ends when none of its batches is in
// flight any more. Few requests are sent at first, and twice as many after each success. A refused
// request is retried until no request has succeeded for kTimeoutUs. Thread: the connection's shard.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string_view>
#include <utility>
#include <vector>

#include "quorate/dispatch/routing/batch_run.h"
#include "quorate/protocol/resp/reply_sink.h"
#include "quorate/runtime/clock.h"
#include "quorate/session/connection/connection.h"

namespace quorate::redis {

// Where the reply to a request goes: to the sink if there is one, and otherwise to `place` in the
// connection's ReplyQueue.
struct Recipient {
  PendingReply* place = nullptr;  // It is null for a part of a larger request.
  std::shared_ptr<ReplySink> sink = nullptr;
  uint64_t number = 0;              // the position of the request in its Pipeline
  bool is_repeated_script = false;  // A leader has failed while it had the request.

  void deliver(Connection& connection, std::string_view reply) const {
    if (sink != nullptr) return sink->replied(reply);
    connection.complete(*place, reply);
  }
};

class RetryQueue {
 public:
  static constexpr uint64_t kTimeoutUs = 5'000'000;
  // The timeout of a read at a node that seems unhealthy.
  static constexpr uint64_t kUnhealthyTimeoutUs = 1'000'000;
  // The reply to a request that has not run, and is not sent again.
  static constexpr std::string_view kUnreachable =
      "-TRYAGAIN the coordinator of the key cannot be reached\r\n";

  struct Retry {
    Recipient recipient;
    std::shared_ptr<const RequestCopies> copies;
    size_t index = 0;  // in `copies`
    bool needs_transaction = false;
  };

  explicit RetryQueue(const runtime::Clock& clock) : clock_(clock) {}

  // It is true from the first call of may_retry() until end_round() finds the queue empty.
  bool is_retrying() const { return is_retrying_; }

  // ---- when a batch ends

  void note_replies(size_t replies);
  // Decides whether a request that was sent at `sent_us` and has not run is retried. If not, the
  // client gets the error.
  bool may_retry(BatchEnding why, uint64_t sent_us);
  void add(Retry retry) { retries_.push_back(std::move(retry)); }
  // Ends a round of retries. Returns the delay before the next, or nothing if no request is left.
  std::optional<uint64_t> end_round();

  // ---- in a round

  // Whether the round may send another request after `sent` requests.
  bool has_next(size_t sent) const { return sent < window_ && !retries_.empty(); }
  const Retry& next() const { return retries_.back(); }
  void pop();
  // Whether a call to an unhealthy node would outlast the deadline.
  bool is_too_late_for_unhealthy_node() const;

 private:
  struct Round {
    size_t replies = 0;
    bool has_unfinished = false;
    bool has_refusal = false;
  };

  const runtime::Clock& clock_;
  std::vector<Retry> retries_;  // The last is sent first.
  size_t sorted_ = 0;           // The entries from this index on have come back in this round.
  Round round_;
  size_t window_ = 1;  // how many requests are sent in a round
  uint64_t deadline_us_ = 0;
  bool is_retrying_ = false;
  bool has_given_up_ = false;  // A request has timed out, so the deadline is not extended any more.
  bool was_refused_ = false;   // in the previous round
};

}  // namespace quorate::redis
