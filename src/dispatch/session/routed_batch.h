// RoutedBatch has the requests of one connection that go to the same destination together: to a
// shard of this node, possibly the connection's own, or to another node. Each request has one key,
// unless it is the only request.
//
// One message goes each way, whatever the number of requests. The replies return together when the
// last request has run and the journal and the replicas allow it. Requests for another node are
// kept only as the bytes of that message. Those for the connection's own shard usually become a
// group in a run that all its connections share (TurnBatches).
//
// A request that was refused because the cluster has changed, or that was certainly not delivered,
// is retried at its current owner until its deadline. The deadline is extended as long as other
// requests of the batch get replies. Requests that were refused together are retried together, so
// those for one key keep their order. A write that may have arrived is never sent twice: its reply
// is -UNCERTAIN. The same holds for a read-only script, which may be what crashed the coordinator.
//
// Thread: the connection's shard (the origin).
#pragma once

#include <boost/container/small_vector.hpp>
#include <cstdint>
#include <memory>
#include <string_view>
#include <vector>

#include "quorate/cluster/peer_calls.h"
#include "quorate/coordinator/shard_cluster.h"
#include "quorate/dispatch/engine/shard_engine.h"
#include "quorate/dispatch/routing/batch_run.h"
#include "quorate/dispatch/routing/destination.h"
#include "quorate/dispatch/session/session.h"
#include "quorate/protocol/resp/reply_sink.h"

namespace quorate::redis {

class RoutedBatch {
 public:
  static constexpr uint64_t kTimeoutUs = 5'000'000;

  // Returns the current destination of the request. `access` covers all requests for its key that
  // are sent with it.
  static Destination destination_of(ShardEngine& engine, const Request& request,
                                    coordinator::Access access);

  // Writes that were applied, or may have been, are recorded in the session's WrittenSlots. A
  // refused request is retried after `pause_us`.
  RoutedBatch(std::shared_ptr<Session> session, const Destination& to, uint64_t deadline_us,
              uint64_t pause_us = 0);

  const Destination& destination() const { return to_; }
  // The reply goes to `place` in the session's ReplyQueue, or to `sink`.
  void add(const Request& request, PendingReply& place) { add(request, &place, nullptr); }
  void add(const Request& request, std::shared_ptr<ReplySink> sink) {
    add(request, nullptr, std::move(sink));
  }
  // REQUIRES: something was added, in this turn.
  static void send(std::shared_ptr<RoutedBatch> batch);

 private:
  // What is needed of a request when its reply comes.
  struct Item {
    PendingReply* place = nullptr;  // null if there is a sink
    std::shared_ptr<ReplySink> sink;
    size_t position = 0;  // its index in the run, or its offset in message_
    uint64_t hash = 0;    // like `slot` and `db`, of its first key
    uint16_t slot = 0, db = 0;
    bool changes = false;
    bool runs_script = false;
    bool has_any_keys = false;  // it may use keys that it does not name
  };
  // A refused request. It is retried, or else the client gets `reply`.
  struct Refused {
    size_t item = 0;
    std::string_view reply;
  };
  struct Retry;

  // A short pipeline of small values fits into the object itself.
  static constexpr size_t kInlineItems = 8, kInlineBytes = 1024;

  void add(const Request& request, PendingReply* place, std::shared_ptr<ReplySink> sink);
  void choose_run(bool has_sink);
  static void start_run(std::shared_ptr<RoutedBatch> batch);
  static void call_peer(std::shared_ptr<RoutedBatch> batch);
  void on_run_ended(const BatchRun& run);
  void on_response(cluster::PeerCalls::Response response);
  void log_large_reply(const Item& item, size_t bytes);
  void prefetch_places() const;
  void replied(size_t i, std::string_view reply);
  void finish(const Item& item, std::string_view reply);
  static void deliver(Session& session, const Item& item, std::string_view reply);
  // `run` is null if the requests went to another node.
  void send_refused(const BatchRun* run);
  bool copy_request(const Item& item, const BatchRun* run, RequestCopies& copies);
  static void send_again(Retry& retry);

  ShardEngine& origin_;
  const std::shared_ptr<Session> session_;
  const Destination to_;
  const uint64_t deadline_us_;
  const uint64_t pause_us_;
  std::shared_ptr<BatchRun> run_;  // for a shard of this node, until it is sent
  BatchRun::Group group_ = BatchRun::kSoleGroup;
  std::vector<uint16_t> other_slots_;  // of a request with several keys
  std::vector<Refused> refused_;       // while a response is processed
  boost::container::small_vector<Item, kInlineItems> items_;
  boost::container::small_vector<char, kInlineBytes> message_;  // for another node
};

}  // namespace quorate::redis
