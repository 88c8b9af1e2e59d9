// RequestOrder knows the unanswered requests of a Pipeline, and decides whether a later request may
// start without overtaking one that it must follow (docs/internals/cluster.md, "Pipelines").
//
// Requests for one destination never wait for each other here, because they run there in order. If
// GroupOrder::is_kept(), a request waits for all that went elsewhere. Otherwise it waits only if
// one of the two is a script, which may use any key, or a read at a replica, or if it is a push to
// a queue and follows writes. *Direct* requests are those that have run on this shard and wait for
// their commit. Thread: the connection's shard.
#pragma once

#include <boost/intrusive/list.hpp>
#include <cstddef>
#include <cstdint>
#include <optional>

#include "session/routing/earlier_requests.h"
#include "session/routing/group_order.h"
#include "session/routing/routed_batch.h"

namespace quorate::redis {

class RequestOrder {
 public:
  RequestOrder(ShardEnv& env, const ClientState& client, const GroupOrder& groups)
      : env_(env), client_(client), groups_(groups) {}

  bool has_batches() const { return !batches_.empty(); }
  bool has_direct_requests() const { return direct_.requests != 0; }
  bool empty() const { return !has_batches() && !has_direct_requests(); }
  // Whether the view has changed, so that an unanswered request may now have another destination.
  bool is_outdated() const {
    return !empty() && view_version_ != env_.shard_cluster()->view()->version();
  }

  // ---- whether a request may start

  // Whether the request can run on this shard now without overtaking an earlier one: as a local
  // read, or through DirectRequests. REQUIRES: the node is in a cluster.
  bool may_read_here(const Request& read) const;
  bool may_run_directly(const Request& request) const;
  // Whether the request must wait: for earlier requests that have run on this shard and await their
  // commit, or for a batch to another destination than `to`. A retry needs only the second check.
  bool follows_direct_requests(const Request& request) const;
  bool follows_other_batch(const Request& request, const Destination& leader,
                           const Destination* to) const;
  // A lone node keeps the order only among the requests for one key, with two exceptions. Every
  // request waits for batches that were sent while the node was still in a cluster, and a push to a
  // queue waits for earlier writes.
  bool must_wait_on_lone_node(const Request& request) const;

  // ---- the unanswered requests

  // Records a new unanswered batch. `in_cluster` is true if the batch was routed by the present
  // cluster view, and false if it was routed as on a lone node.
  void add(RoutedBatch& batch, bool in_cluster);
  void add_direct(const Request& request);
  // DirectRequests decrements this count with each reply.
  size_t& direct_requests() { return direct_.requests; }
  RoutedBatch* last_batch_to(const Destination& to);
  RoutedBatch::ChangedKeys keys_changed_behind(const RoutedBatch& batch) const;
  // Removes a batch whose replies have been delivered.
  void remove(RoutedBatch& batch);

 private:
  // The requests that have run where they arrived, and whose replies wait for their commit.
  struct Direct {
    size_t requests = 0;
    std::optional<uint64_t> only_group = {};
    EarlierRequests summary = {};
  };

  bool follows_all_groups(const Request& request) const;
  bool follows_direct_requests_of_other_groups(const Request& request) const {
    return direct_.summary.must_precede(*request.spec) || follows_all_groups(request);
  }

  ShardEnv& env_;
  const ClientState& client_;
  const GroupOrder& groups_;
  boost::intrusive::list<RoutedBatch, boost::intrusive::constant_time_size<false>> batches_;
  Direct direct_;
  uint64_t view_version_ = 0;  // under which the oldest unanswered request was routed
};

}  // namespace quorate::redis
