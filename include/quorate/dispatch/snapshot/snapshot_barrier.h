// SnapshotBarrier makes one attempt to start the snapshots of all shards of all nodes at the same
// instant (docs/internals/snapshots.md, "The barrier").
//
// It repeats the step `capture` until, in one round, every shard confirms that it is quiescent and
// that none of its keys has changed since its snapshot began. Between the last two rounds, all
// snapshots then equalled the live data. Pausing the clients only makes such a round likely, so a
// pause that ends early never causes a wrong result. Thread: the caller's shard.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <vector>

#include "quorate/dispatch/engine/shard_engine.h"
#include "quorate/dispatch/snapshot/snapshot_participant.h"

namespace quorate::redis {

class SnapshotBarrier : public std::enable_shared_from_this<SnapshotBarrier> {
 public:
  // The caller's own part of the validation. It is called after every round of `capture`, and
  // returns whether nothing has changed since its previous call.
  using IsUnchanged = std::function<bool()>;

  // `prepare` is the first request, without an id and without slots.
  SnapshotBarrier(ShardEngine& engine, const SnapshotRequest& prepare,
                  IsUnchanged is_unchanged = nullptr);

  // Calls `passed` with Kind::done or with the most severe refusal, unless this object is destroyed
  // first. The caller must then send `resume` or `end` to all shards.
  void pass(SnapshotParticipant::Respond passed);

  uint64_t id() const { return request_.id; }
  const std::vector<Destination>& shards() const { return shards_; }
  // Sends the step to all shards, and ignores their responses.
  void notify_all(SnapshotRequest::Step step);

 private:
  using Kind = SnapshotResponse::Kind;

  void prepare_cluster();
  void prepare_node(const std::optional<object::NodeId>& node, const SnapshotRequest& plan);
  void capture();
  void send(const Destination& to, const SnapshotRequest& request, bool optional);
  void end_round();

  ShardEngine& engine_;
  SnapshotRequest request_;  // for `prepare`, without slots
  const IsUnchanged is_unchanged_;
  SnapshotParticipant::Respond passed_;
  std::vector<Destination> shards_;
  size_t pending_ = 0;
  SnapshotResponse worst_;  // The most severe response of the current round.
  unsigned captures_ = 0;
  uint64_t pause_end_us_ = 0;
  std::unique_ptr<runtime::Timer> next_round_;
};

}  // namespace quorate::redis
