// Limits for replies that are built outside their connection's output buffer: on another shard, or
// from parts.
//
// A ReplyBudget counts such replies of one client against client-output-buffer-limit, and those of
// all clients of a shard against maxmemory-clients. The code that builds them holds a ReplyCharge.
// When a reply does not fit, that code marks the budget as exceeded and replaces the reply with an
// error; the session then disconnects the client. Sizes are bytes.
#pragma once

#include <algorithm>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <string_view>
#include <utility>

namespace quorate::redis {

inline constexpr std::string_view kReplyTooLarge =
    "ERR the reply would be larger than proto-max-bulk-len";

// Stands for "no limit". Sizes can be added to it without overflow.
inline constexpr size_t kUnlimitedBytes = SIZE_MAX / 2;

// Thread: any.
class ReplyBudget {
 public:
  using SharedBytes = std::shared_ptr<std::atomic<size_t>>;

  // `shard_bytes` is shared by all budgets of the connection's shard.
  explicit ReplyBudget(SharedBytes shard_bytes) : shard_bytes_(std::move(shard_bytes)) {}

  void set_limits(size_t client_bytes_max, size_t shard_bytes_max) {
    client_bytes_max_.store(client_bytes_max, std::memory_order_relaxed);
    shard_bytes_max_.store(shard_bytes_max, std::memory_order_relaxed);
  }
  size_t remaining() const {
    return is_exceeded() ? 0 : std::min(remaining_for_client(), remaining_for_shard());
  }
  // Nothing remains from now on.
  void exceed() {
    State expected = State::within;
    const bool by_shard = remaining_for_shard() < remaining_for_client();
    state_.compare_exchange_strong(expected, by_shard ? State::over_shard : State::over_client);
  }
  bool is_exceeded() const { return state_ != State::within; }
  bool exceeds_shard_limit() const { return state_ == State::over_shard; }

 private:
  friend class ReplyCharge;
  enum class State : uint8_t { within, over_client, over_shard };

  static size_t left(size_t limit, size_t used) { return limit - std::min(limit, used); }
  size_t remaining_for_client() const { return left(client_bytes_max_, client_bytes_); }
  size_t remaining_for_shard() const { return left(shard_bytes_max_, *shard_bytes_); }

  const SharedBytes shard_bytes_;
  std::atomic<size_t> client_bytes_ = 0;
  std::atomic<size_t> client_bytes_max_ = kUnlimitedBytes, shard_bytes_max_ = kUnlimitedBytes;
  std::atomic<State> state_ = State::within;
};

// The share of a budget that one holder of replies uses. Thread: one at a time.
class ReplyCharge {
 public:
  ReplyCharge() = default;
  ReplyCharge(const ReplyCharge&) = delete;
  ReplyCharge& operator=(const ReplyCharge&) = delete;
  ~ReplyCharge() { set(0); }

  // REQUIRES: nothing is charged. A null budget has no limit.
  void use(std::shared_ptr<ReplyBudget> budget) { budget_ = std::move(budget); }
  const std::shared_ptr<ReplyBudget>& budget() const { return budget_; }

  // Returns the size to which replies of `size` bytes may grow. REQUIRES: budget() is not null.
  size_t size_max(size_t size) const {
    return size + std::max({budget_->remaining(), kShortReplyBytes,
                            ReplyBudget::left(kUnchargedBytes, size)});
  }
  void set(size_t size) {
    const size_t charged = budget_ != nullptr && size > kUnchargedBytes ? size : 0;
    if (charged == charged_) return;
    const size_t added = charged - std::exchange(charged_, charged);  // wraps around to subtract
    budget_->client_bytes_ += added;
    *budget_->shard_bytes_ += added;
  }

 private:
  // Ordinary requests stay below this, so they write no shared counter and are never refused.
  static constexpr size_t kUnchargedBytes = size_t{64} * 1024;
  // Transactions depend on short replies such as null, so these are never replaced.
  static constexpr size_t kShortReplyBytes = 128;

  std::shared_ptr<ReplyBudget> budget_;
  size_t charged_ = 0;
};

}  // namespace quorate::redis
