// PendingReplies lets a coroutine await the replies to requests that it has pipelined.
// Thread: the connection's shard.
#pragma once

#include <cstddef>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "quorate/protocol/resp/reply_sink.h"
#include "quorate/runtime/async.h"

namespace quorate::redis {

class PendingReplies {
 public:
  explicit PendingReplies(size_t count) : replies_(count) {}

  // Returns the sink for the i-th reply, which is pending from now on.
  std::shared_ptr<ReplySink> sink(size_t i) {
    ++pending_;
    return std::make_shared<Sink>(arrivals_.sender(), i);
  }
  // Ends when no reply is pending.
  runtime::Async<void> receive() {
    for (; pending_ > 0; --pending_) {
      Arrival arrival = co_await arrivals_;
      replies_[arrival.index] = std::move(arrival.reply);
    }
  }
  std::vector<std::string>& all() { return replies_; }

 private:
  struct Arrival {
    size_t index = 0;
    std::string reply;
  };
  class Sink final : public ReplySink {
   public:
    Sink(runtime::Channel<Arrival>::Sender send, size_t index)
        : send_(std::move(send)), index_(index) {}
    void replied(std::string_view reply) override { send_(index_, std::string(reply)); }

   private:
    const runtime::Channel<Arrival>::Sender send_;
    const size_t index_;
  };

  std::vector<std::string> replies_;
  size_t pending_ = 0;
  runtime::Channel<Arrival> arrivals_;
};

}  // namespace quorate::redis
