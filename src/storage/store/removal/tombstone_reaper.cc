#include "quorate/storage/store/removal/tombstone_reaper.h"

#include <utility>

#include "quorate/storage/store/portion_load.h"
#include "quorate/storage/store/shard_store.h"
#include "quorate/storage/value/stored_object.h"

#include "storage/store/checkpoints/checkpointer.h"

namespace quorate::storage {
namespace {

constexpr size_t kEntriesForgottenPerTurn = 4096;

bool is_worth_reading(const SlotCounts& counts) {
  constexpr uint64_t kColdRowsPerTombstone = 4;
  return counts.cold != 0 && counts.tombstones_on_disk * kColdRowsPerTombstone >= counts.cold;
}

}  // namespace

TombstoneReaper::TombstoneReaper(ShardStore& store) : store_(store), core_(store.core()) {}

// Walks and checkpoints finish one slot before the next, so each clock is decoded about once.
const object::CausalContext& TombstoneReaper::known_in(uint16_t slot) const {
  if (std::exchange(decoded_slot_, slot) != slot) {
    object::ByteReader in(had_by_all_[index_of(slot)]);
    decoded_ = in.remaining() == 0 ? object::CausalContext() : object::CausalContext::read_from(in);
  }
  return decoded_;
}

bool TombstoneReaper::all_had(uint16_t slot, object::Dot dot) const {
  return !had_by_all_.empty() && known_in(slot).covers(dot);
}

bool TombstoneReaper::must_stay(uint16_t slot, const EntryState& tombstone) const {
  if (!all_had(slot, tombstone.dot)) return true;
  if (tombstone.payload.empty()) return false;
  const object::CausalContext& known = known_in(slot);
  const object::Object object = object::at_rest(object_of(tombstone), object::SlotClock(known));
  return !object.seen.empty() || !object.is_tombstone() ||
         !object::uncovered_part(object, known).elements.empty();
}

void TombstoneReaper::forget(uint16_t slot) {
  if (!had_by_all_.empty()) had_by_all_[index_of(slot)].clear();
  decoded_slot_.reset();
}

void TombstoneReaper::reap(uint16_t slot, const object::CausalContext& had_by_all, Done done) {
  had_by_all_.resize(store_.shape().slots());
  object::CausalContext known = known_in(slot);
  known.join(had_by_all);
  forget(slot);
  object::ByteWriter out(had_by_all_[index_of(slot)]);
  known.write_to(out);
  resume({{slot, 0, 0}, 0, std::move(done)});
}

// A small slot that is in memory is done before this returns.
void TombstoneReaper::resume(Walk walk) {
  RowKey& at = walk.at;
  size_t budget = kEntriesForgottenPerTurn;
  while (at.db < store_.shape().databases) {
    const SlotCounts& counts = store_.table().counts(at.db, at.slot);
    if (counts.resident + counts.cold == counts.live) {
      at = {at.slot, static_cast<uint16_t>(at.db + 1), 0};
    } else if (is_worth_reading(counts)) {
      return load(std::move(walk));
    } else if (budget == 0) {
      return resume_later(std::move(walk));
    } else {
      release(walk, std::nullopt, budget);
    }
  }
  // A command that uses the slot keeps tombstones only for now, so the next sweep must try again.
  if (walk.kept != 0 && store_.pins().in_use(at.slot)) return walk.done(std::nullopt);
  walk.done(walk.kept);
}

void TombstoneReaper::resume_later(Walk walk) {
  core_.loop().post([this, walk = std::move(walk)]() mutable { resume(std::move(walk)); });
}

void TombstoneReaper::load(Walk walk) {
  // Loading would delay writers further, so the rest is left to the next sweep.
  if (store_.backlogged()) return walk.done(std::nullopt);
  const RowKey at = walk.at;
  load_portion(store_, at.slot, at.db, at.hash,
               [this, walk = std::move(walk)](const auto& portion) mutable {
                 if (!portion) return walk.done(std::nullopt);
                 size_t budget = kEntriesForgottenPerTurn;
                 release(walk, portion->end, budget);
                 resume_later(std::move(walk));
               });
}

// Releases the tombstones up to `end`, or until the budget is used up. Keys with the same hash are
// handled together.
void TombstoneReaper::release(Walk& walk, std::optional<uint64_t> end, size_t& budget) {
  RowKey& at = walk.at;
  SlotCounts& counts = core_.table().counts(at.db, at.slot);
  const bool may_erase = !store_.pins().in_use(at.slot);  // a command may point to them
  uint64_t last = at.hash;
  core_.table().visit_slot(at.db, at.slot, at.hash, [&](uint64_t hash, Entry* entry) {
    if (end && hash >= *end) return false;
    if (budget == 0 && hash != last) {
      end = hash;
      return false;
    }
    last = hash;
    if (budget > 0) --budget;
    if (entry->form() != Form::tombstone || !all_had(at.slot, entry->dot())) return true;
    const bool stays = must_stay(at.slot, entry->state());
    if (!stays && may_erase && !entry->stored()) {
      without_row_.emplace_back(hash, entry);
      return true;
    }
    ++walk.kept;
    if (stays || entry->dirty()) return true;
    store_.workers().checkpointer->note_released(*entry);
    core_.counters().mark_dirty(counts, entry);
    return true;
  });
  for (const auto& [hash, entry] : without_row_) {
    if (entry->dirty()) core_.counters().unmark_dirty(counts, entry);
    core_.table().erase({entry->key(), hash, at.slot, at.db}, entry);
  }
  without_row_.clear();
  at = end ? RowKey{at.slot, at.db, *end} : RowKey{at.slot, static_cast<uint16_t>(at.db + 1), 0};
}

}  // namespace quorate::storage
