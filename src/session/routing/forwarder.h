// Forwarder takes the batches of all connections to their destinations, and returns the results to
// their senders. A batch first goes to the Forwarder of the shard of its keys, because each shard
// has its own link to the same shard of another node.
//
// The batches for another node travel in one call for each turn of the event loop
// (peer_requests.h). Each batch gets its response as soon as the leader has it, so none waits for
// another. If it gets none, the Forwarder asks for the batch's *receipt*, which is the replicated
// record of its replies. For that, the batches of one group take their numbers from a shared
// *claim* (coordinator/election/receipt_client.h).
//
// Thread: the shard's.
#pragma once

#include <boost/unordered/unordered_flat_map.hpp>
#include <memory>
#include <string_view>

#include "quorate/cluster/node_id.h"
#include "quorate/engine/dispatch_env.h"
#include "quorate/engine/sharded.h"
#include "quorate/session/connection/turn_limit.h"

#include "session/routing/routed_batch.h"

namespace quorate::redis {

class Forwarder {
 public:
  Forwarder(DispatchEnv& env, Sharded<Forwarder> all, TurnLimit& turn_limit)
      : env_(env), all_(all), turn_limit_(turn_limit) {}

  // Runs the batch on its shard of this node, or queues it for its node. REQUIRES: the batch is not
  // empty, and flush() follows in this pass of the event loop.
  void send(std::shared_ptr<RoutedBatch> batch);
  void flush();

 private:
  struct Call;
  using Response = cluster::PeerCalls::Response;

  coordinator::ReceiptClient& receipts() const;
  void send_from_here(std::shared_ptr<RoutedBatch> batch);
  void return_to_sender(std::shared_ptr<RoutedBatch> batch, Response response) const;
  void add_to_call(std::shared_ptr<RoutedBatch> batch);
  bool join(Call& call, std::shared_ptr<RoutedBatch> batch);
  void send_alone(std::shared_ptr<RoutedBatch> batch);
  void send_together(const std::shared_ptr<Call>& call);
  void start_call(const std::shared_ptr<Call>& call, cluster::PeerService service,
                  std::string_view body);
  void on_responses(Call& call, std::string_view responses);
  void end_batch(Call& call, size_t index, Response response);
  void end_all(Call& call, Response response);

  DispatchEnv& env_;
  const Sharded<Forwarder> all_;
  TurnLimit& turn_limit_;
  boost::unordered_flat_map<object::NodeId, std::shared_ptr<Call>, cluster::NodeIdHash> unsent_;
};

}  // namespace quorate::redis
