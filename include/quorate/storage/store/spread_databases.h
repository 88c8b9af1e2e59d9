// Spread databases: data of the release whose journals have format 2 (docs/internals/storage.md,
// "Released formats").
//
// It spread the keys of every database over all slots. Now each database but 0 is one slot
// (object/key.h). At the first start the journals are taken to the rows as they are; then one
// transaction gives all rows of these databases their place, and the journals go. So a process that
// is killed meanwhile does the rest at its next start.
//
// Changes get numbers that other changes of the new slot cannot have, the same on each replica: all
// move alone and hold the same. REQUIRES: none of the actors in the data writes again. Thread: one,
// before there are shards.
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
  uint64_t generation = 0;        // of this life, whose journals are not there yet
  bool repair = false;            // as for recover()
};

runtime::Result<bool> has_spread_databases(runtime::FileSystem& files,
                                           const std::string& directory);

runtime::Status gather_spread_databases(const SpreadDatabases& data);

// The transaction alone. `alone`: no other node ever had a part of the data. Returns how many keys
// have moved.
runtime::Result<uint64_t> gather_rows(RowStore& rows, bool alone);

}  // namespace quorate::storage
