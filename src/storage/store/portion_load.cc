#include "quorate/storage/store/portion_load.h"

#include <algorithm>
#include <utility>

#include "quorate/runtime/join.h"
#include "quorate/storage/store/shard_store.h"

namespace quorate::storage {
namespace {

void load_rows(ShardStore& store, uint16_t slot, const std::vector<ColdResult>& rows, bool more,
               PortionLoaded done) {
  Portion portion;
  if (more) portion.end = rows.back().key.hash + 1;
  const runtime::Join<runtime::Status> loads;
  for (const ColdResult& row : rows) {
    if (row.kind == ColdResult::Kind::failed) {
      loads.expect()(runtime::Status(std::unexpect, row.error));
      continue;
    }
    bool cold = false;
    const auto note_if_cold = [&](const RowEntry& of) {
      cold = cold || store.needs_load({of.key, row.key.hash, row.key.slot, row.key.db});
    };
    if (row.kind == ColdResult::Kind::damaged || !visit_row(row.row, note_if_cold)) {
      if (store.damage().note_if_needed(row.key)) portion.unreadable.push_back(row.key.hash);
    } else if (cold) {
      store.load({{}, row.key.hash, row.key.slot, row.key.db}, loads.expect());
    }
  }
  loads.then([&store, slot, portion,
              done = std::move(done)](const std::vector<runtime::Status>& statuses) mutable {
    const auto failed =
        std::ranges::find_if(statuses, [](const runtime::Status& of) { return !of; });
    if (failed == statuses.end()) {
      done(portion);
    } else {
      done(std::unexpected(failed->error()));
    }
    store.pins().unpin(slot);
  });
}

}  // namespace

void load_portion(ShardStore& store, uint16_t slot, uint16_t db, uint64_t from,
                  PortionLoaded done) {
  if (!store.table().has_database(db) || store.table().counts(db, slot).cold == 0)
    return done(Portion{});
  store.pins().pin(slot);
  store.cold_reader().scan({slot, db, from}, Portion::kRowsMax, Portion::kBytesMax,
                           store.core().loop(),
                           [&store, slot, done = std::move(done)](
                               const std::vector<ColdResult>& rows, bool more) mutable {
                             load_rows(store, slot, rows, more, std::move(done));
                           });
}

}  // namespace quorate::storage
