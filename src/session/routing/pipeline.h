// Pipeline takes the requests of one connection to where their keys are, and their replies back.
//
// A request starts if the RequestOrder allows it. It runs directly if this shard leads its keys and
// admits it at once. Otherwise it joins the RoutedBatch for its destination, and flush() passes the
// batches to the Forwarder. Requests that come back without having run go into the RetryQueue. The
// pipeline is then stalled, as it is after a change of the view: it accepts no request until all
// earlier ones have their replies.
//
// Ownership: shared. Its batches keep it and the connection alive. Thread: the connection's shard.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <vector>

#include "quorate/session/connection/connection.h"
#include "quorate/session/routing/routing_services.h"

#include "session/routing/group_order.h"
#include "session/routing/request_order.h"
#include "session/routing/retry_queue.h"
#include "session/routing/routed_batch.h"

namespace quorate::redis {

class Pipeline final : public BatchSender, public std::enable_shared_from_this<Pipeline> {
 public:
  // Runs a request that turns out not to fit into a batch.
  using RunAlone = std::function<void(const Request&, std::shared_ptr<ReplySink>)>;
  enum class Receipts : uint8_t { wanted, none };

  // Makes the connection's own pipeline.
  Pipeline(Connection& connection, const RoutingServices& services, RunAlone run_alone);
  // Makes a pipeline for the sub-requests of one operation, such as the single keys of an MGET. It
  // has its own RetryQueue, because the operation may itself be a request that `root` is retrying.
  Pipeline(Pipeline& root, Receipts receipts);

  GroupOrder& group_order() { return groups_; }
  const RequestOrder& order() const { return order_; }
  bool is_retrying() const { return retries_.is_retrying(); }
  bool is_stalled() const { return is_retrying() || order_.is_outdated(); }
  // Whether all unanswered requests wait at this node for the end of a ClientPause.
  bool is_paused() const { return is_paused_ && order_.empty(); }

  // Runs the request on this shard, or adds it to a batch. Returns false if it must first wait for
  // earlier requests. REQUIRES: fits_into_batch(), and !is_stalled().
  bool start(const Request& request);
  // On a lone node, starts a request with one key at the shard of that key.
  void start_on_shard(const Request& request);
  // Adds the request to the batch for `to`, without checking whether it overtakes earlier requests.
  void add(const Request& request, const Destination& to, Recipient recipient);
  // Sends the batches that have been filled.
  void flush() {
    if (!filled_.empty()) send_filled();
  }
  // Drops the filled batches without sending them, which releases their references to the
  // connection.
  void drop() { filled_.clear(); }

 private:
  class TransactionSink;

  bool run_directly(const Request& request);
  Finish defer_script(const Request& request);
  RoutedBatch* ordered_batch(const Request& request, const Destination& leader,
                             const Destination& to);
  RoutedBatch& batch_to(const Destination& to);
  std::shared_ptr<RoutedBatch> make_batch(const Destination& to);
  Recipient reserve_reply(const Request& request);
  void send_filled();

  // BatchSender
  void on_run_ended(RoutedBatch& batch, const BatchRun& run) override;
  void on_response(RoutedBatch& batch, cluster::PeerCalls::Response response) override;

  void end_batch(RoutedBatch& batch, const BatchRun* run);
  void end_round_if_idle();
  runtime::Task retry_task();
  void send_retries();
  bool is_hopeless(const Recipient& recipient, const Destination& to) const;

  Connection& connection_;
  ShardEnv& env_;
  const RoutingServices& services_;
  Pipeline& root_;
  // These three members are used only in the connection's own pipeline, `root_`.
  RunAlone run_alone_;
  GroupOrder groups_;
  BatchId last_batch_;

  const Receipts receipts_ = Receipts::wanted;
  bool is_paused_ = false;
  uint64_t requests_ = 0;
  RequestOrder order_{env_, connection_.client(), root_.groups_};
  RetryQueue retries_{env_.loop().clock()};
  std::vector<std::shared_ptr<RoutedBatch>> filled_;
};

}  // namespace quorate::redis
