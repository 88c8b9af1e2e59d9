// ReplyQueue keeps the replies of one connection in the order of its requests.
//
// A request that is answered later reserves a PendingReply. Replies behind it wait in the queue,
// and move to the ready() buffer when all before them are complete. While nothing is pending, a
// reply is written straight to ready(). Thread: the shard's.
#pragma once

#include <boost/container/deque.hpp>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "quorate/protocol/resp/output_buffer.h"

namespace quorate::redis {

// The position of a reply in the queue. Its address is stable until the reply leaves the queue.
struct PendingReply {
  std::string text;          // a reply that arrived whole; most need no allocation
  OutputBuffer bytes;        // what follows `text`, or is being written
  size_t request_bytes = 0;  // what the request counts in the FlightBudget
  size_t counted_bytes = 0;  // its part of ReplyQueue::pending_bytes()
  bool done = false;
  bool muted = false;  // it will be discarded
};

class ReplyQueue {
 public:
  // The bytes that can be sent now.
  OutputBuffer& ready() { return ready_; }
  const OutputBuffer& ready() const { return ready_; }
  bool has_pending() const { return !pending_.empty(); }
  size_t pending_count() const { return pending_.size(); }
  // How many pending replies have left the queue so far.
  uint64_t completed_count() const { return completed_; }
  // The size of the complete replies that wait behind an incomplete one, as of the last complete()
  // or count_tail().
  size_t pending_bytes() const { return pending_bytes_; }

  // While the queue is muted, new replies are discarded (CLIENT REPLY OFF and SKIP).
  bool muted() const { return muted_; }
  void set_muted(bool muted) { muted_ = muted; }

  // Returns the buffer for the reply of a request that runs now: behind all pending replies.
  OutputBuffer& tail() {
    if (muted_) [[unlikely]] {
      discarded_.clear();
      return discarded_;
    }
    if (pending_.empty()) [[likely]]
      return ready_;
    if (!pending_.back().done || pending_.back().muted) reserve().done = true;
    return pending_.back().bytes;
  }
  // Reserves the position for the reply of a request that is answered later.
  PendingReply& reserve() {
    PendingReply& reply = pending_.emplace_back();
    reply.muted = muted_;
    return reply;
  }
  // Stores a whole reply; the first in the queue goes straight to ready(). complete() must follow.
  void fill(PendingReply& reply, std::string_view text) {
    if (&reply == &pending_.front() && !reply.muted) {
      ready_.append(text);
    } else {
      reply.text = text;
    }
  }
  // Marks the reply as complete. Returns true if it was the first in the queue: then it and the
  // complete replies behind it have moved to ready(), and `reply` is destroyed.
  bool complete(PendingReply& reply);
  // Brings pending_bytes() up to date with what was written to tail().
  void count_tail();
  // Frees all buffered replies. The reserved replies that are incomplete are discarded on arrival.
  void discard();

 private:
  using Pending = boost::container::deque<
      PendingReply, void,
      boost::container::deque_options_t<boost::container::block_bytes<size_t{8} * 1024>>>;

  void count(PendingReply& reply);

  OutputBuffer ready_;
  Pending pending_;
  size_t pending_bytes_ = 0;
  uint64_t completed_ = 0;
  bool muted_ = false;
  OutputBuffer discarded_;
};

}  // namespace quorate::redis
