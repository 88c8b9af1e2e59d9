// BatchOrder makes a shard run the batches of each connection one after the other, in the order in
// which the client's node sent them (docs/internals/cluster.md, "Pipelines").
//
// Each batch names its unanswered predecessor, and is skipped unless that has run completely here.
// The client's node then resends the skipped requests in order. So the shard may safely forget an
// idle connection, which at worst causes a resend.
//
// Thread: the shard's.
#pragma once

#include <boost/unordered/unordered_flat_map.hpp>
#include <cstdint>
#include <functional>
#include <list>
#include <utility>

namespace quorate::redis {

// Identifies a batch, and gives its position among the batches of its client connection.
struct BatchId {
  uint64_t connection = 0;  // a random number; 0 for a batch that has no order
  uint64_t sequence = 0;    // ascending within the connection
  // The sequence number of the previous batch for this shard if that was still unanswered, or 0.
  uint64_t previous = 0;
};

class BatchOrder {
 public:
  enum class Verdict : uint8_t {
    run,   // leave() must follow
    skip,  // leave() must follow
    wait,  // wait() must follow
    stale  // A later batch has overtaken this one, which must not run.
  };
  // Receives `run` or `skip`.
  using Resume = std::move_only_function<void(Verdict)>;

  // Decides what happens to a batch that has arrived. `term` changes with each election. After an
  // election the predecessor no longer counts as complete, because its writes may have been
  // discarded.
  Verdict enter(const BatchId& id, uint64_t term);
  // Queues the batch, and calls `resume` after leave() for all earlier batches of its connection.
  void wait(const BatchId& id, Resume resume);
  // Reports that a batch has stopped running; `complete` says that all its requests have run. The
  // connection's next batch may begin within this call.
  void leave(const BatchId& id, bool complete);
  // Forgets the connections that have been idle for a while. Call it once a second.
  void forget_idle();

 private:
  struct Connection {
    uint64_t arrived = 0;    // the highest sequence so far
    uint64_t completed = 0;  // the sequence of the last batch that left, if that was complete
    uint64_t term = 0;       // the value of `term` when the last batch arrived
    uint32_t idle_s = 0;
    bool running = false;   // a batch has entered and not left
    bool resuming = false;  // leave() is on the stack
    std::list<std::pair<BatchId, Resume>> waiting;

    Verdict begin(const BatchId& id);
  };

  boost::unordered_flat_map<uint64_t, Connection> connections_;
};

}  // namespace quorate::redis
