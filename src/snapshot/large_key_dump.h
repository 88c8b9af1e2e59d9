// LargeKeyDump encodes one large collection of a snapshot for the RDB file, one piece at a time.
//
// Errors: storage::UnreadableSegment passes through. Thread: the shard's.
#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "quorate/engine/shard_env.h"
#include "quorate/rdb/rdb_ops.h"
#include "quorate/snapshot/snapshot_messages.h"
#include "quorate/storage/store/collection_snapshot.h"

namespace quorate::redis {

class LargeKeyDump {
 public:
  // Captures the key as it is now. REQUIRES: its name outlives this object.
  LargeKeyDump(ShardEnv& env, const coordinator::KeyRef& key, RdbEncoding encoding);
  ~LargeKeyDump();
  LargeKeyDump(const LargeKeyDump&) = delete;
  LargeKeyDump& operator=(const LargeKeyDump&) = delete;

  const object::Key& key() const { return key_; }
  storage::CollectionSnapshot& elements() { return elements_; }
  // Returns the head and then the pieces. From the first call on, the key stays in memory.
  // REQUIRES: the key is loaded, and !elements().at_end().
  SnapshotResponse next();

 private:
  ShardEnv& env_;
  const object::Key key_;
  const TypeOps& type_;
  const RdbEncoding encoding_;
  const uint64_t expiry_ms_;
  storage::CollectionSnapshot elements_;
  bool begun_ = false, has_piece_ = false;
  uint64_t items_ = 0;
  // For RdbOps::write_tail: the metadata and the first piece, and the count of later elements.
  std::unique_ptr<storage::Collection> outline_;
  uint64_t omitted_ = 0;
};

}  // namespace quorate::redis
