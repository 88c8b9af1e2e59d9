// Keys of a slot, brought into memory some at a time (portion_load.h).
#include <memory>
#include <utility>

#include "quorate/storage/store/shard_store.h"

#include "storage/store/portion_load.h"

namespace quorate::storage {

void ShardStore::load_portion(uint16_t slot, uint16_t db, uint64_t from, PortionLoaded done) {
  if (!table_.has_database(db) || std::as_const(table_).counts(db, slot).cold == 0) {
    return done(Portion{});
  }
  std::make_shared<PortionLoad>(*this, RowKey{slot, db, from}, std::move(done))->start();
}

// Whether a row that cannot be read is missed: what is in memory is newer.
bool ShardStore::misses(const RowKey& row) {
  const SlotCounts& counts = std::as_const(table_).counts(row.db, row.slot);
  const bool covered = !counts.rows_shared && table_.has_hash({{}, row.hash, row.slot, row.db});
  if (covered || counts.cold == 0) return false;
  note_damaged_row(row.slot);
  return true;
}

}  // namespace quorate::storage
