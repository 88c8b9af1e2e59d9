#include "storage/removal_memory.h"

#include <utility>

#include "quorate/storage/stored_object.h"

namespace quorate::storage {
namespace {

constexpr size_t kEntriesForgottenPerTurn = 4096;

}  // namespace

bool RemovalMemory::all_had(uint16_t slot, object::Dot dot) const {
  const auto at = had_by_all_.find(slot);
  return at != had_by_all_.end() && at->second.covers(dot);
}

bool RemovalMemory::must_stay(uint16_t slot, const EntryState& tombstone) const {
  if (!all_had(slot, tombstone.dot)) return true;
  if (tombstone.payload.empty()) return false;
  const object::CausalContext& known = had_by_all_.at(slot);
  const object::Object object = object::at_rest(object_of(tombstone), object::SlotClock(known));
  return !object.seen.empty() || !object.is_tombstone() ||
         !object::uncovered_part(object, known).elements.empty();
}

void RemovalMemory::let_go(uint16_t slot, const object::CausalContext& had_by_all,
                           ShardStore::Forgotten done) {
  had_by_all_[slot].join(had_by_all);
  go_on(std::make_shared<Walk>(Walk{{slot, 0, 0}, 0, std::move(done)}));
}

void RemovalMemory::go_on(const std::shared_ptr<Walk>& walk) {
  RowKey& at = walk->at;
  const auto is_empty = [&] {
    if (!store_.table().has_database(at.db)) return true;
    const SlotCounts& counts = store_.table().counts(at.db, at.slot);
    return counts.resident == 0 && counts.cold == 0;
  };
  while (at.db < store_.shape().databases && is_empty()) at = {at.slot, uint16_t(at.db + 1), 0};
  // Writers must not wait for this: the next sweep goes on.
  if (at.db == store_.shape().databases || store_.backlogged()) return walk->done(walk->kept);
  store_.load_portion(at.slot, at.db, at.hash, [this, walk](const auto& portion) {
    if (!portion) return walk->done(walk->kept);
    mark(*walk, portion->end);
    store_.loop_.post([this, walk] { go_on(walk); });
  });
}

// Keys of one hash are not parted.
void RemovalMemory::mark(Walk& walk, std::optional<uint64_t> end) {
  RowKey& at = walk.at;
  SlotCounts& counts = store_.table_.counts(at.db, at.slot);
  size_t looked = 0;
  uint64_t last = at.hash;
  store_.table_.visit_slot(at.db, at.slot, at.hash, [&](uint64_t hash, Entry* entry) {
    if (end && hash >= *end) return false;
    if (looked >= kEntriesForgottenPerTurn && hash != last) {
      end = hash;
      return false;
    }
    last = hash;
    ++looked;
    if (entry->form() != Form::tombstone) return true;
    if (must_stay(at.slot, entry->state())) {
      walk.kept += all_had(at.slot, entry->dot()) ? 1 : 0;
    } else if (!entry->dirty()) {
      store_.mark_dirty(counts, entry);
    }
    return true;
  });
  at = end ? RowKey{at.slot, at.db, *end} : RowKey{at.slot, uint16_t(at.db + 1), 0};
}

}  // namespace quorate::storage
