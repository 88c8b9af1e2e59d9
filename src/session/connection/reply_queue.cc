#include "quorate/session/connection/reply_queue.h"

#include <utility>

namespace quorate::redis {

bool ReplyQueue::complete(PendingReply& reply) {
  reply.done = true;
  if (&reply != &pending_.front()) {
    count(reply);
    return false;
  }
  while (!pending_.empty() && pending_.front().done) {
    if (!pending_.front().muted) {
      ready_.append(pending_.front().text);
      ready_.append(pending_.front().bytes.view());
    }
    pending_bytes_ -= pending_.front().counted_bytes;
    pending_.pop_front();
    ++completed_;
  }
  return true;
}

void ReplyQueue::count_tail() {
  if (!pending_.empty() && pending_.back().done) count(pending_.back());
}

void ReplyQueue::discard() {
  ready_ = OutputBuffer();
  for (PendingReply& reply : pending_) {
    reply.muted = true;
    count(reply);
  }
}

void ReplyQueue::count(PendingReply& reply) {
  if (reply.muted) {
    std::string().swap(reply.text);
    reply.bytes = OutputBuffer();
  }
  const size_t bytes = reply.text.size() + reply.bytes.size();
  pending_bytes_ += bytes - std::exchange(reply.counted_bytes, bytes);
}

}  // namespace quorate::redis
