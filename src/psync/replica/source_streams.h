// SourceStreams merges the streams of all masters that the cluster replicates into one sequence of
// batches. It has one stream, unless the source is a Redis Cluster (stream_order.h).
//
// A batch is applied as one transaction. It keeps a transaction of a master whole, unless that has
// a command that must run alone. Thread: the shard's.
#pragma once

#include <functional>
#include <list>
#include <memory>
#include <utility>
#include <vector>

#include "quorate/engine/shard_env.h"
#include "quorate/psync/replica/stream_position.h"
#include "quorate/runtime/error.h"

#include "psync/replica/master_stream.h"
#include "psync/replica/stream_order.h"

namespace quorate::redis {

class SourceStreams {
 public:
  struct Master {
    MasterAddress address;  // empty unless the master is part of a Redis Cluster
    MasterStream stream;
    bool asks_offset = false;  // Its REPLCONF GETACK has been applied. The reader resets this.
  };
  struct Item {
    const MasterStream* stream = nullptr;
    const MasterStream::Command* command = nullptr;
  };
  struct Batch {
    // The commands to run or to leave out. One of Kind::alone is the only item.
    std::vector<Item> items = {};
    bool advances = false;  // Some command was taken, if only a PING.
  };

  // `needs_survey` is as for StreamOrder, and null unless the source is a Redis Cluster.
  SourceStreams(ShardEnv& env, std::function<void()> needs_survey);

  // The result is valid until it is removed. REQUIRES: the slots are well-formed.
  Master& add(const SourcePosition::Master& position);
  // REQUIRES: the master owns no slot, and all its commands have been applied.
  void remove(const Master& master);
  // Records that the master's stream continues at another address, or under another ID.
  void move(Master& master, const MasterAddress& address, const std::string& replication_id);
  StreamOrder* order() { return order_.get(); }  // null unless the source is a Redis Cluster

  // Takes the next commands. It fails if only a full resynchronisation can go on. REQUIRES: the
  // previous batch was marked as applied.
  runtime::Result<Batch> take_batch();
  void mark_applied();
  // The position after the commands that have been taken.
  SourcePosition position() const;
  // Returns whether the position has changed in more than its offsets since the last call.
  bool take_change() { return std::exchange(changed_, false); }

 private:
  // Why no more commands are taken from a stream.
  enum class Stop : uint8_t { exhausted, share_taken, batch_ends };

  runtime::Result<Stop> take_share(Master& master, Batch& batch, size_t& bytes);

  ShardEnv& env_;
  const std::unique_ptr<StreamOrder> order_;
  std::list<Master> masters_;
  bool changed_ = false;
};

}  // namespace quorate::redis
