// RoutedBatch: requests of one connection that go to one place together: to a shard of this node,
// perhaps the connection's own, or to another node. Each has one key, unless there is only one
// request.
//
// One message goes each way, whatever the number of requests. The replies come together when the
// last request has run, no earlier than the journal and the copies allow. Requests for another node
// are kept only as the bytes of that message. Those for the connection's own shard usually become a
// group in a run that all its connections share (TurnBatches).
//
// What comes back as refused, because the cluster has changed meanwhile, or certainly never arrived
// is sent where it belongs now, again and again until its deadline, which is put off as long as
// others of the batch are answered; what one answer refused goes together, so that requests for one
// key stay in their order. A change that may have arrived is never sent twice: its reply is
// -UNCERTAIN. The same holds for a read-only script, which may be what crashed the coordinator.
// Thread: the connection's shard.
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

  // Where the request belongs now; `access` is of all that share its key and go with it.
  static Destination destination_of(ShardEngine& engine, const Request& request,
                                    coordinator::Access access);

  // The session's WrittenSlots are told of changes that were made, or may have been, and by whom.
  // What is refused is sent again after a pause.
  RoutedBatch(std::shared_ptr<Session> session, const Destination& to, uint64_t deadline_us,
              uint64_t pause_us = 0);

  const Destination& destination() const { return to_; }
  // The reply goes to its place in the session.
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
    size_t position = 0;  // its index in the run, or its offset in question_
    uint64_t hash = 0;    // of its first key, as slot and db
    uint16_t slot = 0, db = 0;
    bool changes = false;
    bool runs_script = false;
    bool has_any_keys = false;  // it may use keys that it does not name
  };
  // To be sent again, or answered with what refused it.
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
  static void ask(std::shared_ptr<RoutedBatch> batch);
  void ran(const BatchRun& run);
  void answered(cluster::PeerCalls::Response answer);
  void log_large_reply(const Item& item, size_t bytes);
  void prefetch_places() const;
  void replied(size_t i, std::string_view reply);
  void finish(const Item& item, std::string_view reply);
  static void deliver(Session& session, const Item& item, std::string_view reply);
  // `run` is null if the requests went to another node.
  void send_refused(const BatchRun* run);
  bool copy_request(const Item& item, const BatchRun* run, RequestCopies& copies);
  static void send_again(Retry& retry);

  ShardEngine& home_;
  const std::shared_ptr<Session> session_;
  const Destination to_;
  const uint64_t deadline_us_;
  const uint64_t pause_us_;
  std::shared_ptr<BatchRun> run_;  // for a shard of this node, until it is sent
  BatchRun::Group group_ = BatchRun::kSoleGroup;
  std::vector<uint16_t> other_slots_;  // of a request with several keys
  std::vector<Refused> refused_;       // while an answer is looked at
  boost::container::small_vector<Item, kInlineItems> items_;
  boost::container::small_vector<char, kInlineBytes> question_;  // for another node
};

}  // namespace quorate::redis
