// RequestRouter finds out where the requests of one connection must run, and starts each in the
// cheapest way that keeps their order.
//
// A request runs at once if its keys are in memory and unlocked on this shard, which in a cluster
// applies only to reads. A request with one destination goes into the Pipeline, or into a
// PipelineSegment if the destinations keep changing. A request with several destinations runs
// *alone*: it waits for all earlier replies, and blocks the connection.
//
// Ownership: a member of the connection's RequestPath. Thread: the shard's.
#pragma once

#include <cstddef>
#include <memory>

#include "quorate/engine/dispatch_env.h"
#include "quorate/runtime/async.h"
#include "quorate/session/connection/connection.h"
#include "quorate/session/routing/restore_requests.h"
#include "quorate/session/routing/routing_services.h"

namespace quorate::redis {

class Pipeline;
class PipelineSegment;

class RequestRouter {
 public:
  // REQUIRES: `services` outlives all calls.
  RequestRouter(Connection& connection, const RoutingServices& services);
  ~RequestRouter();
  RequestRouter(const RequestRouter&) = delete;
  RequestRouter& operator=(const RequestRouter&) = delete;

  // Runs or routes a request with keys. REQUIRES: ShardEnv::clustered().
  Dispatch run_in_cluster(const Request& request);
  // Runs or routes a request with keys on a node that is in no cluster.
  Dispatch run_on_lone_node(const Request& request);
  // Sends a script that declares no key to the node that leads all slots, where it can use any key
  // without locks. REQUIRES: ClusterView::has_one_leader().
  Dispatch send_keyless_script(const Request& request);
  // Runs the request as a distributed transaction, and blocks the connection until its reply
  // arrives. With `any_keys` it may use keys that it does not name. REQUIRES: no reply is pending.
  void run_over_shards(const Request& request, bool any_keys = false);
  // Runs the request wherever its keys are, and gives the reply to `sink`.
  // REQUIRES: no other request is in flight.
  void send(const Request& request, std::shared_ptr<ReplySink> sink);
  // Whether the command is a PUBLISH or SPUBLISH whose reply counts the subscribers of all nodes.
  bool counts_receivers(const CommandSpec& spec) const;
  // Runs a command for which counts_receivers() is true. It waits for all earlier replies, except
  // those of other such commands.
  Dispatch publish(const Request& request);
  // Sends the requests that were collected in batches or in a PipelineSegment since the last call.
  void flush();
  // Drops the unsent batches and segment, and aborts an unfinished DYN.RESTORE. It is called when
  // the connection has closed.
  void drop();
  // Whether the unanswered requests all wait at this node for the end of a ClientPause.
  bool is_paused() const;

 private:
  Dispatch run_with_links(const Request& request);
  bool is_stalled() const;
  bool can_read_locally(const Request& request) const;
  bool begins_segment(const Request& request);
  runtime::Async<void> run_segment(std::unique_ptr<PipelineSegment> segment);
  Dispatch send_to_owners(const Request& request);
  void run_alone(const Request& request, std::shared_ptr<ReplySink> sink);
  void run_divisible(const Request& request, std::shared_ptr<ReplySink> sink);
  void send_parts(const Request& request, std::shared_ptr<ReplySink> whole);

  Connection& connection_;
  DispatchEnv& env_;
  ClientState& client_;
  ReplyQueue& replies_;
  const std::shared_ptr<Pipeline> pipeline_;
  RestoreRequests restores_{connection_};
  std::unique_ptr<PipelineSegment> segment_;  // being filled
  bool has_segment_ = false;                  // It is being filled, or it runs.
  size_t publishes_ = 0;                      // the calls of publish() whose replies are incomplete
};

}  // namespace quorate::redis
