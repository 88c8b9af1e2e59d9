// SnapshotBarrier makes one attempt to start the snapshots of all shards of all nodes at the same
// instant (docs/internals/snapshots.md, "The barrier").
//
// It repeats the step `capture` until, in one round, every shard confirms that it is quiescent and
// that none of its keys has changed since its snapshot began. Between the last two rounds, all
// snapshots then equalled the live data. Pausing the clients only makes such a round likely, so a
// pause that ends early never causes a wrong result. Thread: the caller's shard.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <vector>

#include "quorate/engine/shard_env.h"
#include "quorate/runtime/async.h"
#include "quorate/snapshot/snapshot_participant.h"

namespace quorate::redis {

class SnapshotBarrier {
 public:
  // The caller's own part of the validation. It is called after every round of `capture`, and
  // returns whether nothing has changed since its previous call.
  using IsUnchanged = std::function<bool()>;

  // `prepare` is the first request, without an id and without slots.
  SnapshotBarrier(ShardEnv& env, SnapshotParticipant& snapshots, const SnapshotRequest& prepare,
                  IsUnchanged is_unchanged = nullptr);

  // Returns Kind::done or the most severe refusal, in the turn of the last call of `is_unchanged`.
  // The caller must then send `resume` or `end` to all shards, also if it cancels this.
  runtime::Async<SnapshotResponse> pass();

  uint64_t id() const { return request_.id; }
  const std::vector<Destination>& shards() const { return shards_; }
  // Sends the step to all shards, and ignores their responses.
  void notify_all(SnapshotRequest::Step step);

 private:
  using Kind = SnapshotResponse::Kind;

  struct Plan {
    std::optional<object::NodeId> node;  // none: this node
    SnapshotRequest request;
  };
  struct Step {
    Destination to;
    SnapshotRequest request;
    bool is_optional = false;  // A shard that is unavailable is left out from then on.
  };

  // Returns nothing if a slot has no leader.
  std::optional<std::vector<Plan>> plan() const;
  runtime::Async<SnapshotResponse> prepare(const std::vector<Plan>& plans);
  runtime::Async<SnapshotResponse> capture();
  // Sends all steps at once, and returns the most severe response.
  runtime::Async<SnapshotResponse> run_round(std::vector<Step> steps);

  ShardEnv& env_;
  SnapshotParticipant& snapshots_;
  SnapshotRequest request_;  // for `prepare`, without slots
  const IsUnchanged is_unchanged_;
  std::vector<Destination> shards_;
};

// Sends `end` to all shards and destroys the barrier, unless it is null.
void end_barrier(std::unique_ptr<SnapshotBarrier>& barrier);

}  // namespace quorate::redis
