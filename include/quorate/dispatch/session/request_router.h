// RequestRouter sends the requests of one connection to the shards and nodes that own their keys,
// and puts the replies into the connection's ReplyQueue.
//
// Requests with the same destination are collected in a RoutedBatch until send_batches(). In a
// cluster, requests for one key never overtake each other. Those that are sent together take the
// same route, and a request waits while an earlier batch has its key in flight. A write also waits
// for an earlier read of its key that was routed to a replica other than the coordinator.
//
// Ownership: a member of its Session. Thread: the shard's.
#pragma once

#include <boost/unordered/unordered_flat_map.hpp>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <string_view>
#include <vector>

#include "quorate/dispatch/engine/client_state.h"
#include "quorate/dispatch/engine/request.h"
#include "quorate/dispatch/session/reply_queue.h"
#include "quorate/object/key.h"

namespace quorate::redis {

struct Destination;
class ReplySink;
class RoutedBatch;
class Session;
class ShardEngine;

// The outcome of dispatching a request. `stop` means that the request was not started: it stays in
// the input, and is dispatched again when the session can go on.
enum class Dispatch : uint8_t { go_on, stop };

class RequestRouter {
 public:
  RequestRouter(Session& session, ShardEngine& engine, ClientState& client, ReplyQueue& replies)
      : session_(session), engine_(engine), client_(client), replies_(replies) {}

  // Returns whether the key is a collection that is too large to be copied in one turn.
  // REQUIRES: CommandSpec::transfers_value, and the keys are ready on this shard.
  bool copies_large_value(const Request& request) const;
  // Runs or routes a request with keys. REQUIRES: ShardEngine::clustered().
  Dispatch run_in_cluster(const Request& request);
  // On a single node, sends a request with one key to the shard that owns the key.
  void send_to_shard(const Request& request, unsigned shard);
  // Runs the request as a distributed transaction, and blocks the session until its reply arrives.
  // With `any_keys` it may use keys that it does not name. REQUIRES: no reply is pending.
  void run_over_shards(const Request& request, bool any_keys = false);
  // Runs the request wherever its keys are, and gives the reply to `sink`.
  // REQUIRES: no other request is in flight, and send_batches() follows.
  void send(const Request& request, std::shared_ptr<ReplySink> sink);
  // Whether the command is a PUBLISH or SPUBLISH whose reply counts the subscribers of all nodes.
  bool counts_receivers(const CommandSpec& spec) const;
  // Runs such a command on all nodes. It waits for earlier replies, except those of its own kind.
  Dispatch publish(const Request& request);
  // Sends the batches that have been filled.
  void send_batches() {
    if (!batches_.empty()) send_filled_batches();
  }
  // Drops the unsent batches, which releases their references to the session.
  void drop_batches() { batches_.clear(); }

  // RoutedBatch calls this with the reply to a request with one key.
  void replied(const object::Key& key, PendingReply& place, std::string_view reply);

 private:
  class MultiKeySink;
  class BlockingSink;
  // The unanswered requests for one key.
  struct Flight {
    uint64_t round = 0;  // the value of round_ when the first was added
    size_t batch = 0;    // an index in batches_, during that round
    unsigned requests = 0;
    bool only_reads = false;
  };

  bool can_read_locally(const Request& request) const;
  Dispatch send_to_owners(const Request& request);
  void send_indivisible(const Request& request, std::shared_ptr<ReplySink> sink);
  void send_parts(const Request& request, std::shared_ptr<ReplySink> whole);
  Dispatch watch_in_cluster(const Request& request);
  void send_filled_batches();
  // Returns the batch to which the caller must add the request now, or null if the request must
  // wait for earlier ones on its key.
  RoutedBatch* batch_for(const Request& request);
  bool try_join(Flight& flight, const Request& request);
  void begin_flight(Flight& flight, const Request& request);
  void leave_flight(const object::Key& key);
  // Returns the index in batches_ of the batch for that destination, which it creates if necessary.
  size_t batch_to(const Destination& to);

  Session& session_;
  ShardEngine& engine_;
  ClientState& client_;
  ReplyQueue& replies_;
  std::vector<std::shared_ptr<RoutedBatch>> batches_;    // being filled
  boost::unordered_flat_map<uint64_t, Flight> flights_;  // by key_number(); only in a cluster
  uint64_t round_ = 0;                                   // how often batches have been sent
  size_t flight_bytes_ = 0;  // of the arguments of unanswered requests with one key
  size_t publishes_ = 0;     // the calls of publish() whose replies are incomplete
};

}  // namespace quorate::redis
