// EvictionRequests lets a follower whose memory is full choose keys and ask their leaders to evict
// them. It also serves such requests from others (storage/store/removal/eviction_request.h).
//
// The requests of one pass of the event loop form one batch for each leader. The follower counts a
// key's memory as freed from the request on, until it applies the removal, which can be later than
// the response. Thread: the shard's. See docs/internals/eviction.md, "In a cluster".
#pragma once

#include <deque>
#include <map>
#include <memory>
#include <span>
#include <string>
#include <vector>

#include "quorate/cluster/cluster_view.h"
#include "quorate/cluster/peer_calls.h"
#include "quorate/coordinator/locks/shard_scheduler.h"
#include "quorate/coordinator/replication/catch_up.h"
#include "quorate/storage/store/removal/eviction_request.h"

namespace quorate::coordinator {

class EvictionRequests final : private storage::EvictionRequester {
 public:
  // Serves eviction requests from now on. REQUIRES: the arguments outlive this object.
  EvictionRequests(cluster::PeerCalls& calls, ShardScheduler& scheduler, const CatchUp& catch_up);
  ~EvictionRequests() override;
  EvictionRequests(const EvictionRequests&) = delete;
  EvictionRequests& operator=(const EvictionRequests&) = delete;

  void set_view(std::shared_ptr<const cluster::ClusterView> view);
  // Sends the queued requests, and completes earlier ones whose keys have been removed here.
  void end_turn();

 private:
  struct Open {
    storage::EvictionRequest request;
    object::Hlc written = 0;   // the local entry's timestamp, or 0 if not in memory
    uint64_t deadline_us = 0;  // when the wait for its removal ends
  };
  using Batch = std::vector<Open>;
  struct Victim;
  struct Victims;
  struct Outcome;

  // storage::EvictionRequester
  bool may_request(uint16_t slot) const override;
  void request(storage::EvictionRequest request) override;

  void send(const object::NodeId& to, Batch batch);
  void receive(Batch& batch, std::span<const Outcome> outcomes);
  void end_removed();
  void serve(const Victims& victims, cluster::Responder<wire::List<Outcome>> reply);

  cluster::PeerCalls& calls_;
  ShardScheduler& scheduler_;
  storage::ShardStore& store_;
  const CatchUp& catch_up_;
  std::shared_ptr<const cluster::ClusterView> view_;
  std::map<object::NodeId, Batch> unsent_;
  std::deque<Open> evicted_;  // These are complete when their removals have been applied here.
  Batch failed_;              // These are reported as failed when `retry_` fires.
  std::unique_ptr<runtime::Timer> retry_;
};

}  // namespace quorate::coordinator
