// ChangeSources: all changes of one shard number for the stream that this node sends: its own
// shard, and the same shard of nodes that hold slots which this node does not (change_feeds.h).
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
#include "quorate/psync/master/shard_changes.h"
#include "quorate/runtime/executor.h"

namespace quorate::redis {

// Another node that is asked for the changes of these slots.
struct RemoteSlots {
  object::NodeId node = {};
  object::SlotSet slots = {};

  friend bool operator==(const RemoteSlots&, const RemoteSlots&) = default;
};

class ChangeSources {
 public:
  // `source`: of whom the batch is, for taken().
  using Send = std::function<void(size_t source, ShardChanges::Batch batch)>;

  ChangeSources(ShardEngine& engine, uint64_t number, const std::vector<RemoteSlots>& elsewhere,
                const Send& send);
  ~ChangeSources();

  uint64_t number() const { return number_; }  // of the stream
  void taken(size_t source);
  // `begun`: every source knows that keys are being copied, and has sent what there was before.
  void begin_copy(runtime::Task begun);
  void end_copy();
  void pause_pieces(bool paused);
  bool note_all(uint16_t db);

 private:
  class Remote;

  const uint64_t number_;
  std::unique_ptr<ShardChanges> own_;
  std::vector<std::unique_ptr<Remote>> remote_;
  runtime::Task begun_;
  size_t missing_ = 0;  // that have not begun
};

}  // namespace quorate::redis
