// SnapshotParticipant is one shard's side of point-in-time snapshots (docs/internals/snapshots.md).
// It handles the requests of snapshot_messages.h: it pauses the shard's clients, reports whether
// the shard is quiescent, and owns the shard's part of each snapshot until that has been read.
//
// Both the pause and the snapshot end by themselves if the requesting node fails.
// Thread: the shard's.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <utility>

#include "quorate/cluster/peer_calls.h"
#include "quorate/dispatch/routing/destination.h"
#include "quorate/engine/sharded.h"
#include "quorate/runtime/loop.h"
#include "quorate/snapshot/snapshot_messages.h"

namespace quorate::redis {

class DispatchEnv;
class ShardSnapshot;

// How much of a shard's changes a replication stream has yet to get.
enum class StreamLag : uint8_t {
  none,
  small,  // They can be sent while the clients are paused.
  large,
};

class SnapshotParticipant {
 public:
  using Respond = std::move_only_function<void(SnapshotResponse)>;
  // Makes the shard's connections start no more requests, or ends that.
  using PauseClients = std::function<void(bool paused)>;
  // Receives each key of which a file for a replica omits details (RdbOps::rdb9_encoding).
  using DetailsOmitted = std::function<void(const object::Key&)>;
  // Sends the shard's changes to the replication stream of that node, or else of this one, without
  // the usual delay. Returns what has not arrived there yet.
  using FlushStream = std::function<StreamLag(const std::optional<object::NodeId>& node)>;

  SnapshotParticipant(DispatchEnv& env, Sharded<SnapshotParticipant> all,
                      PauseClients pause_clients, DetailsOmitted details_omitted,
                      FlushStream flush_stream)
      : env_(env),
        all_(all),
        pause_clients_(std::move(pause_clients)),
        details_omitted_(std::move(details_omitted)),
        flush_stream_(std::move(flush_stream)) {}

  // Serves the requests of other nodes. REQUIRES: `calls` outlives this object.
  void serve(cluster::PeerCalls& calls);
  // Sends a request to any shard of any node. `respond` runs on this shard, in a later turn.
  void send(const Destination& to, const SnapshotRequest& request, Respond respond);
  // The number of snapshots that this shard takes part in.
  size_t size() const { return parts_.size(); }

 private:
  using Kind = SnapshotResponse::Kind;
  struct Part {
    SnapshotRequest plan;
    std::optional<object::NodeId> from;       // empty for this node
    std::shared_ptr<ShardSnapshot> snapshot;  // null until the shard is quiescent
    std::unique_ptr<runtime::Timer> lease, pause_timeout;
    bool pauses = false;
  };

  void call(const object::NodeId& node, const SnapshotRequest& request, Respond respond);
  void handle(const std::optional<object::NodeId>& from, const SnapshotRequest& request,
              Respond respond);
  SnapshotResponse check_ready(const Part& part);
  bool has_complete_copies(const Part& part);
  StreamLag stream_lag(const Part& part);
  bool is_quiescent(const Part& part);
  SnapshotResponse capture(Part& part);
  void set_paused(Part& part, bool paused);
  void end(uint64_t id);

  DispatchEnv& env_;
  const Sharded<SnapshotParticipant> all_;
  const PauseClients pause_clients_;
  const DetailsOmitted details_omitted_;
  const FlushStream flush_stream_;
  std::map<uint64_t, Part> parts_;  // by SnapshotRequest::id
};

}  // namespace quorate::redis
