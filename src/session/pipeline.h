// Pipeline keeps the order of the requests that one connection has in flight in a cluster
// (docs/internals/cluster.md, "Pipelines").
//
// Requests for one destination leave in numbered batches without waiting for replies, and run there
// in order. A request waits at this node if it must follow one that went elsewhere. Unless the
// GroupOrder is kept, that is only so for a script, which may use any key, for a read at a replica,
// and for a push, which follows the writes before it.
//
// After a refusal, or a change of the view, the pipeline is stalled: it accepts no request until
// all earlier ones have their replies. Requests that have not run are sent again in order, when no
// batch is in flight any more. Few are sent at first, and twice as many after each success. A
// refused request is retried until no request has succeeded for five seconds.
//
// Ownership: its batches and its timer own it, and it owns the session. So it exists only while
// requests are in flight. Thread: the connection's shard.
#pragma once

#include <boost/intrusive/list.hpp>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <string_view>
#include <utility>
#include <vector>

#include "quorate/dispatch/routing/request_copies.h"
#include "quorate/session/session.h"

#include "session/routed_batch.h"

namespace quorate::redis {

// Returns where a write of the request's first key runs now.
Destination coordinator_of(ShardEngine& engine, const Request& request);
// Whether the request can be part of a batch, because its keys are in one shard and group, and have
// one coordinator. Otherwise it must run alone, as a distributed transaction or key by key.
bool fits_into_batch(ShardEngine& engine, const Request& request);

// Whether the request has a script that may use the keys of any group.
bool leaves_its_group(const ShardEngine& engine, const Request& request);
// Returns the node that WAIT must ask about a write that `coordinator` has made.
std::optional<object::NodeId> writer_for_wait(const ShardEngine& engine,
                                              const std::optional<object::NodeId>& coordinator,
                                              coordinator::QuorumChoice quorums);

class Pipeline : public std::enable_shared_from_this<Pipeline> {
 public:
  // A request that waits to be sent again.
  struct Retry {
    Recipient recipient;
    std::shared_ptr<const RequestCopies> copies;
    size_t index = 0;  // in `copies`
    bool needs_transaction = false;
  };

  enum class Receipts : uint8_t { wanted, none };

  explicit Pipeline(std::shared_ptr<Session> session, Receipts receipts = Receipts::wanted);
  ~Pipeline();
  Pipeline(const Pipeline&) = delete;
  Pipeline& operator=(const Pipeline&) = delete;

  Session& session() const { return *session_; }
  bool is_stalled() const;
  // Whether requests remain from the time when the node, which is alone now, was in a cluster.
  bool has_requests_of_cluster() const;
  // Whether all remaining requests wait at this node for the end of a ClientPause.
  bool is_paused() const { return state_ == State::paused; }
  // Whether a read must not run now, because it would overtake a request in flight.
  bool must_precede(const Request& read) const;
  // Whether the request may run at its coordinator before all requests in flight.
  bool may_be_overtaken_by(const Request& request);
  // On a lone node, whether the request hands on work that depends on a write in flight.
  bool has_writes_before(const Request& request) const;

  // Returns the batch to which the caller must add() the request now, or null if the request must
  // wait for earlier ones. REQUIRES: fits_into_batch(), and !is_stalled().
  RoutedBatch* batch_for(const Request& request);
  // The same for a part of a request. The parts have no order among them, and never wait.
  RoutedBatch& batch_for_part(const Request& part);
  // Returns the unsent batch for the destination. RequestRouter::send_batches() sends it.
  RoutedBatch& batch_to(const Destination& to);
  // Returns a new batch, which the caller sends.
  std::shared_ptr<RoutedBatch> make_batch(const Destination& to);
  void add(RoutedBatch& batch, const Request& request, Recipient recipient) {
    recipient.number = ++requests_;
    batch.add(request, std::move(recipient));
  }

  // ---- for RoutedBatch, in the order in which it calls them

  RoutedBatch::ChangedKeys keys_changed_behind(const RoutedBatch& batch) const;
  void note_writes_of(const RoutedBatch& batch);
  void deliver(const Recipient& recipient, std::string_view reply);
  void note_replies(size_t replies);
  // Returns false if the client is to get the refusal of a request that was sent at `sent_us`.
  bool may_retry(BatchEnding why, uint64_t sent_us);
  void retry(Retry retry) { retries_.push_back(std::move(retry)); }
  void batch_ended();

 private:
  class TransactionSink;
  enum class State : uint8_t {
    flowing,
    retrying,  // A request has not run.
    paused,    // In addition, a ClientPause keeps it from being sent again.
  };
  // The results of the batches that were sent since no batch was in flight.
  struct Round {
    size_t replies = 0;
    bool has_unfinished = false;
    bool has_refusal = false;
  };

  Destination destination_of(const Request& request, const Destination& coordinator) const;
  bool has_earlier_elsewhere(const Request& request, const Destination& coordinator,
                             const Destination* to) const;
  RoutedBatch* last_batch_to(const Destination& to);
  RoutedBatch* ordered_batch(const Request& request, const Destination& coordinator,
                             const Destination& to);
  void send_retries();
  void pop_retry();
  bool is_hopeless(const Retry& retry, const Destination& to) const;

  const std::shared_ptr<Session> session_;
  ShardEngine& engine_;
  const Receipts receipts_;
  boost::intrusive::list<RoutedBatch, boost::intrusive::constant_time_size<false>> unanswered_;
  uint64_t view_version_ = 0;  // under which the unanswered batches were routed
  uint64_t requests_ = 0;
  State state_ = State::flowing;

  // These apply unless the state is `flowing`.
  std::vector<Retry> retries_;  // The last is sent first.
  size_t sorted_retries_ = 0;   // Those behind them have come back in this round.
  Round round_;
  size_t window_ = 1;  // how many requests are sent again at a time
  uint64_t deadline_us_ = 0;
  bool has_given_up_ = false;  // on a request, so the deadline is not extended any more
  bool was_refused_ = false;   // in the previous round
};

}  // namespace quorate::redis
