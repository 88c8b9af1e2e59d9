// RequestRouter sends the requests of one connection to the shards and nodes that own their keys,
// and puts the replies into the connection's ReplyQueue.
//
// A request that this shard can run at once goes to DirectRequests. Others with the same
// destination are collected in a RoutedBatch until send_batches(), and a Pipeline keeps them in
// order. Requests for changing destinations are collected in a PipelineSegment instead. A request
// whose keys have several destinations runs alone: it waits for all earlier replies, and blocks the
// session.
//
// Ownership: a member of its Session. Thread: the shard's.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string_view>
#include <utility>
#include <vector>

#include "quorate/dispatch/routing/batch_order.h"
#include "quorate/engine/client_state.h"
#include "quorate/engine/command_context.h"
#include "quorate/engine/request.h"
#include "quorate/object/key.h"
#include "quorate/session/earlier_writes.h"
#include "quorate/session/group_order.h"
#include "quorate/session/reply_queue.h"

namespace quorate::redis {

class Pipeline;
class PipelineSegment;
class ReplySink;
class RoutedBatch;
class Session;
class ShardEngine;

// The outcome of dispatching a request. `stop` means that the request was not started: it stays in
// the input, and is dispatched again when the session can go on.
enum class Dispatch : uint8_t { go_on, stop };

class RequestRouter {
 public:
  RequestRouter(Session& session, ShardEngine& engine, ClientState& client, ReplyQueue& replies);
  ~RequestRouter();

  // Runs or routes a request with keys. REQUIRES: ShardEngine::clustered().
  Dispatch run_in_cluster(const Request& request);
  // The same for a node that is in no cluster.
  Dispatch run_on_lone_node(const Request& request);
  // Sends a script that declares no key to the single coordinator, where it can use any key without
  // locks. REQUIRES: ClusterView::has_one_coordinator().
  Dispatch send_keyless_script(const Request& request);
  // Runs the request as a distributed transaction, and blocks the session until its reply arrives.
  // With `any_keys` it may use keys that it does not name. REQUIRES: no reply is pending.
  void run_over_shards(const Request& request, bool any_keys = false);
  // Runs the request wherever its keys are, and gives the reply to `sink`.
  // REQUIRES: no other request is in flight, and send_batches() follows.
  void send(const Request& request, std::shared_ptr<ReplySink> sink);
  // The same for a request that does not fit into a batch (pipeline.h).
  void run_alone(const Request& request, std::shared_ptr<ReplySink> sink);
  // Whether the command is a PUBLISH or SPUBLISH whose reply counts the subscribers of all nodes.
  bool counts_receivers(const CommandSpec& spec) const;
  // Runs such a command on all nodes. It waits for earlier replies, except those of its own kind.
  Dispatch publish(const Request& request);
  // Sends the batches, or starts the segment, that have been filled.
  void send_batches() {
    if (!batches_.empty() || segment_ != nullptr) send_filled_batches();
  }
  // Drops those instead, which releases their references to the session.
  void drop_batches();

  // Whether the unanswered requests all wait at this node for the end of a ClientPause.
  bool is_paused() const;

  // ---- for DirectRequests
  void on_committed(PendingReply& place, std::string_view reply);

  // ---- for PipelineSegment
  void segment_ended(bool had_several_groups);

  // ---- for Pipeline

  // Whether the request waits for the connection's earlier ones in all other groups.
  bool follows_all_groups(const Request& request) const;
  BatchId next_batch_id();
  // Keeps the batch until send_batches().
  RoutedBatch& enqueue(std::shared_ptr<RoutedBatch> batch) {
    return *batches_.emplace_back(std::move(batch));
  }
  void replied(PendingReply& place, std::string_view reply);
  void forget(const Pipeline& pipeline) {
    if (pipeline_ == &pipeline) pipeline_ = nullptr;
  }

 private:
  class BlockingSink;
  // The direct requests whose replies wait for their commit.
  struct Uncommitted {
    size_t requests = 0;
    uint64_t view_version = 0;  // under which they have run
    std::optional<uint64_t> only_group = {};
    EarlierWrites writes = {};
    bool may_leave_group = false;
  };

  // Creates pipeline_ if necessary. The result owns a new one until a batch does, and is null
  // otherwise.
  std::shared_ptr<Pipeline> open_pipeline();
  // Whether a request on a lone node must wait for earlier ones: for those that the node has routed
  // while it was in a cluster, or for the writes that it hands on.
  bool must_wait(const Request& request) const;
  Dispatch run_with_links(const Request& request);
  void send_to_shard(const Request& request, unsigned shard);
  void publish_through_outbox(const Request& request, PendingReply& place);
  bool is_stalled() const;
  bool is_coordinated_here(const object::Key& key) const;
  bool waits_for_other_group(const Request& request) const;
  bool would_overtake_uncommitted(const Request& request) const;
  bool run_directly(const Request& request);
  void note_uncommitted(const Request& request);
  Finish defer_script(const Request& request);
  bool can_read_locally(const Request& request) const;
  bool begins_segment(const Request& request);
  Dispatch wait_for_other_group();
  Dispatch send_to_owners(const Request& request);
  void run_divisible(const Request& request, std::shared_ptr<ReplySink> sink);
  void send_parts(const Request& request, std::shared_ptr<ReplySink> whole);
  Dispatch watch_in_cluster(const Request& request);
  void send_filled_batches();

  Session& session_;
  ShardEngine& engine_;
  ClientState& client_;
  ReplyQueue& replies_;
  // It has the requests whose replies go straight to replies_, and is null if none is in flight. A
  // request with a sink blocks the session, and has a Pipeline of its own.
  Pipeline* pipeline_ = nullptr;
  std::vector<std::shared_ptr<RoutedBatch>> batches_;  // being filled
  std::unique_ptr<PipelineSegment> segment_;           // being filled
  bool has_segment_ = false;                           // It is being filled, or it runs.
  GroupOrder group_order_;
  BatchId last_batch_;
  Uncommitted uncommitted_;
  size_t publishes_ = 0;  // the calls of publish() whose replies are incomplete
};

}  // namespace quorate::redis
