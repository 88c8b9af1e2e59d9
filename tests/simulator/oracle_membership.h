// OracleMembership replaces gossip and failure detection, for tests that need exact control.
//
// All nodes share one member list. A node's view of the others' liveness follows from which nodes
// run and which can reach each other, at most kDetectionUs later. The oracle chooses the next
// configuration of a move as soon as the shards are done. If there are fewer members than replicas
// of a key, a node that starts is a normal member at once.
//
// Thread: the simulator's one. The world must not run after the oracle is destroyed.
#pragma once

#include <cstdint>
#include <functional>
#include <vector>

#include "quorate/cluster/member_list.h"

#include "simulator/membership.h"

namespace quorate::sim {

class OracleMembership final : public Membership {
 public:
  static constexpr uint64_t kDetectionUs = 700'000;

  explicit OracleMembership(Parts parts);

  runtime::Status on_start(unsigned node) override;
  runtime::Status form_cluster() override;
  // REQUIRES: nodes join in the order of their indices.
  void join(unsigned node) override;
  bool joined(unsigned node) const override;
  void leave(unsigned node) override;
  bool left(unsigned node) const override { return !members_.find(ids_[node])->belongs(); }
  void on_crash() override { publish_later(); }
  void on_pause(uint64_t duration_us) override;
  void on_partition(const std::vector<unsigned>& one, const std::vector<unsigned>& other) override;
  void on_heal() override;

  // The shared list, which stands for the member files of all nodes.
  cluster::MemberList& members() { return members_; }
  // Gives all nodes a current view at the same moment.
  void notice_liveness_after(uint64_t delay_us);

 private:
  class LivenessReports;

  SimNode& node_at(unsigned node) const { return *parts_.nodes[node]; }
  void update_record(unsigned node);
  void set_liveness(unsigned node, unsigned shard, cluster::Liveness own);
  void advance_until(const std::function<bool()>& is_done);
  void advance();
  bool has_finished_stage(const object::NodeId& id) const;
  unsigned number_of(const object::NodeId& id) const;
  bool is_paused(unsigned node) const;
  cluster::Liveness liveness_seen_by(unsigned node, const object::NodeId& other) const;
  // Gives the node a view of the current state.
  void publish(unsigned node);
  // Does so for every node, after a detection delay of its own.
  void publish_later();

  const Parts parts_;
  std::vector<object::NodeId> ids_;  // of the nodes that have been started so far
  cluster::MemberList members_;
  std::shared_ptr<const cluster::ClusterView> true_view_;  // from which moves are planned
  std::vector<std::vector<bool>> partitioned_;             // by sender and receiver
  std::vector<std::vector<cluster::Liveness>> reported_;   // by node and shard
  bool formed_ = false;
};

}  // namespace quorate::sim
