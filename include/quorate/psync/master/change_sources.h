// ChangeSources collects the changes of one shard number for this node's replication stream. Its
// sources are the local shard and, for the slots that this node does not store, the shard with the
// same number on their leaders (change_feeds.h).
//
// Thread: the shard's.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <vector>

#include "quorate/cluster/node_id.h"
#include "quorate/psync/master/change_feeds.h"
#include "quorate/psync/master/failover_catch_up.h"
#include "quorate/psync/master/shard_changes.h"
#include "quorate/runtime/executor.h"

namespace quorate::redis {

// Slots that this node does not store, and the node that it polls for their changes.
struct RemoteSlots {
  object::NodeId node = {};
  object::SlotSet slots = {};

  friend bool operator==(const RemoteSlots&, const RemoteSlots&) = default;
};

class ChangeSources {
 public:
  // Delivers a batch. Its source sends no further one until acknowledge_batch(source) is called.
  using Send = std::function<void(size_t source, ShardChanges::Batch batch)>;

  ChangeSources(ShardEnv& env, ChangeFeeds& feeds, uint64_t number,
                const std::vector<RemoteSlots>& remote_slots, const Send& send);
  ~ChangeSources();

  uint64_t number() const { return number_; }  // Identifies the replication stream.
  void acknowledge_batch(size_t source);
  // Starts a full resynchronisation. `begun` runs once every source knows of it and has delivered
  // its earlier batches.
  void begin_full_sync(runtime::Task begun);
  void end_full_sync();
  void pause_pieces(bool paused);
  bool note_all(uint16_t db);
  void note_whole(const object::Key& key);
  // Called when the shard's cluster has a new view.
  void cluster_changed() { catch_up_.check_members(); }
  bool is_catching_up() const { return catch_up_.is_running(); }
  // See ShardChanges::flush(). What other nodes have yet to send is not included.
  StreamLag flush();

 private:
  class Remote;

  const uint64_t number_;
  FailoverCatchUp catch_up_;
  std::unique_ptr<ShardChanges> own_;
  std::vector<std::unique_ptr<Remote>> remote_;
};

}  // namespace quorate::redis
