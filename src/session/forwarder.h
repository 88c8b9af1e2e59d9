// Forwarder sends the batches of all connections to the coordinators on other nodes, in one call
// for each node and turn (peer_requests.h). The batches of one group share a claim on receipts.
//
// Each batch gets its response as soon as the coordinator has it, so none waits for another. If it
// gets none, the Forwarder asks for its receipt. Thread: that of the shard of the batches' keys.
#pragma once

#include <boost/unordered/unordered_flat_map.hpp>
#include <memory>
#include <string_view>

#include "quorate/cluster/node_id.h"

#include "session/routed_batch.h"

namespace quorate::redis {

class Forwarder {
 public:
  explicit Forwarder(ShardEngine& engine) : engine_(engine) {}

  // REQUIRES: the batch's destination is another node, and flush() follows in this turn.
  void add(std::shared_ptr<RoutedBatch> batch);
  void flush();

 private:
  struct Call;
  using Response = cluster::PeerCalls::Response;

  coordinator::ReceiptClient& receipts() const;
  bool join(Call& call, std::shared_ptr<RoutedBatch> batch);
  void send_alone(std::shared_ptr<RoutedBatch> batch);
  void send_together(const std::shared_ptr<Call>& call);
  void send(const std::shared_ptr<Call>& call, cluster::PeerService service, std::string_view body);
  void on_responses(Call& call, std::string_view responses);
  void end_batch(Call& call, size_t index, Response response);
  void end_all(Call& call, Response response);

  ShardEngine& engine_;
  boost::unordered_flat_map<object::NodeId, std::shared_ptr<Call>, cluster::NodeIdHash> unsent_;
};

}  // namespace quorate::redis
