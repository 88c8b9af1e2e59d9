// ReplySink receives the reply to a request that does not run directly on its connection.
//
// ReplyParts implements scatter-gather: it collects the replies to the parts of one request, which
// arrive in any order, and passes them on together. Thread: the connection's shard.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "quorate/protocol/resp/reply_budget.h"

namespace quorate::redis {

// The destination of one request's reply. replied() is called once.
class ReplySink {
 public:
  virtual ~ReplySink() = default;
  virtual void replied(std::string_view reply) = 0;
  // The budget of the client that gets the reply, or null if it has no limits.
  virtual std::shared_ptr<ReplyBudget> budget() { return nullptr; }
  // Whether the reply would be thrown away, so that a read need not be retried.
  virtual bool is_abandoned() const { return false; }
};

class ReplyParts : public std::enable_shared_from_this<ReplyParts> {
 public:
  using Whole = std::move_only_function<void(const std::vector<std::string>& replies)>;

  // `whole` is called when the last reply has arrived. REQUIRES: parts > 0.
  ReplyParts(size_t parts, Whole whole)
      : replies_(parts), missing_(parts), whole_(std::move(whole)) {}

  // Once the parts exceed `bytes_max` or the budget, the reply of each is kReplyTooLarge.
  void limit(size_t bytes_max, std::shared_ptr<ReplyBudget> budget) {
    if (replies_.size() > 1) bytes_max_ = bytes_max;
    charge_.use(std::move(budget));
  }

  std::shared_ptr<ReplySink> sink(size_t part) {
    return std::make_shared<Part>(shared_from_this(), part);
  }

 private:
  class Part : public ReplySink {
   public:
    Part(std::shared_ptr<ReplyParts> parts, size_t index)
        : parts_(std::move(parts)), index_(index) {}
    void replied(std::string_view reply) override { parts_->replied(index_, reply); }
    std::shared_ptr<ReplyBudget> budget() override { return parts_->charge_.budget(); }
    bool is_abandoned() const override { return parts_->too_large_; }

   private:
    std::shared_ptr<ReplyParts> parts_;
    size_t index_;
  };

  void replied(size_t index, std::string_view reply) {
    if (!too_large_) keep(index, reply);
    if (--missing_ != 0) return;
    charge_.set(0);
    whole_(replies_);
  }

  void keep(size_t index, std::string_view reply) {
    const size_t bytes = bytes_ + reply.size();
    const bool over_budget = charge_.budget() != nullptr && bytes > charge_.size_max(bytes_);
    if (over_budget) charge_.budget()->exceed();
    too_large_ = over_budget || bytes > bytes_max_;
    if (too_large_) {
      replies_ = std::vector(replies_.size(), "-" + std::string(kReplyTooLarge) + "\r\n");
    } else {
      replies_[index] = reply;
    }
    bytes_ = too_large_ ? 0 : bytes;
    charge_.set(bytes_);
  }

  std::vector<std::string> replies_;
  size_t missing_;
  size_t bytes_ = 0, bytes_max_ = kUnlimitedBytes;
  bool too_large_ = false;
  ReplyCharge charge_;
  Whole whole_;
};

}  // namespace quorate::redis
