// These functions migrate the data of the release whose journals have format 2
// (docs/internals/storage.md, "Released formats").
//
// That release spread the keys of every database over all slots, whereas each database except 0 is
// now a single slot (object/key.h). The first start replays the journals into the rows as they are.
// One transaction then moves all rows of these databases to their new slots, and the journals are
// removed. If the process is killed meanwhile, its next start completes the migration.
//
// Moved dots are renumbered so that they cannot collide with others in the new slot. The numbers
// are the same on every replica, so each node migrates by itself and all end with the same data.
// REQUIRES: none of the actors in the data writes again. Thread: one, before the shards exist.
#pragma once

#include <cstdint>
#include <string>

#include "quorate/runtime/error.h"
#include "quorate/runtime/files.h"
#include "quorate/storage/lmdb/row_store.h"
#include "quorate/storage/store/shard_store.h"

namespace quorate::storage {

struct SpreadDatabases {
  runtime::FileSystem& files;
  const std::string& directory;  // of the journals
  RowStore& rows;
  const object::ActorTable& actors;
  ShardStore::Shape shape;        // of one shard that has all slots
  uint64_t memory_bytes_max = 0;  // 0: unlimited
  uint64_t generation = 0;        // of this process, which has no journals yet
  bool repair = false;            // as for recover()
};

runtime::Result<bool> has_spread_databases(runtime::FileSystem& files,
                                           const std::string& directory);

runtime::Status gather_spread_databases(const SpreadDatabases& data);

// Runs only the transaction that moves the rows, and returns the number of keys moved. `alone` says
// that no other node has ever had any of the data.
runtime::Result<uint64_t> gather_rows(RowStore& rows, bool alone);

}  // namespace quorate::storage
