// This is how a walk keeps its guarantee when some keys are on disk. A slot with cold keys is
// walked in stretches. First the entries in memory are copied, then the rows are read, and when
// they have arrived both are visited together. At the moment of the copy, a key that exists
// throughout is either in memory or a committed row. In the first case it was copied. In the second
// case the read finds its row, because a read sees everything that was committed before it, and the
// row of an existing key is only ever replaced. So demotions and loads during the read lose
// nothing.
#include "quorate/engine/key_walk.h"

#include <algorithm>
#include <utility>

#include "quorate/engine/own_key.h"
#include "quorate/engine/shard_env.h"

namespace quorate::redis {
namespace {

constexpr size_t kCellsPerTurn = 512;
constexpr size_t kSlotsPerTurn = 4096;
constexpr size_t kRowsPerRead = 256;
constexpr size_t kRowBytesPerRead = 256 * 1024;

runtime::Async<void> walk_and_report(KeyWalk walk, KeyWalk::Done done) {
  runtime::Result<Position> reached = co_await walk.run();
  done(std::move(reached));
}

}  // namespace

void KeyWalk::start(ShardEnv& env, Range range, Visit visit, Done done) {
  env.coroutines().start(walk_and_report(KeyWalk(env, range, std::move(visit)), std::move(done)));
}

KeyWalk::KeyWalk(ShardEnv& env, Range range, Visit visit)
    : env_(env),
      store_(env.store()),
      range_(range),
      visit_(std::move(visit)),
      position_(range.from) {}

runtime::Async<runtime::Result<Position>> KeyWalk::run() {
  for (SliceEnd end = walk_slice(); end != SliceEnd::walk_ended; end = walk_slice()) {
    if (end == SliceEnd::budget_spent) {
      co_await runtime::yield(env_.loop());
      continue;
    }
    Stretch stretch = begin_stretch();
    const runtime::Status status = co_await read_rows(stretch);
    if (!status) co_return std::unexpected(status.error());
    visit_stretch(stretch);
  }
  co_return std::min(position_, kWalkEnd);
}

// Walks as far as it can in this turn, and without the disk.
KeyWalk::SliceEnd KeyWalk::walk_slice() {
  const auto& shape = store_.shape();
  size_t cells = kCellsPerTurn;
  size_t slots = kSlotsPerTurn;
  if (store_.keys(range_.db) == 0) position_ = kWalkEnd;
  while (position_ < kWalkEnd && !satisfied()) {
    const uint16_t slot = slot_of(position_);
    if (!shape.owns(slot)) {
      const unsigned ahead = (shape.shard + shape.shards - slot % shape.shards) % shape.shards;
      position_ = slot_begin(slot + ahead);
      continue;
    }
    if (range_.slots != nullptr && !range_.slots->contains(slot)) {
      position_ = slot_begin(slot + shape.shards);
      continue;
    }
    if (cells == 0 || slots == 0) return SliceEnd::budget_spent;
    --slots;
    const storage::SlotCounts& counts = store_.table().counts(range_.db, slot);
    if (counts.live == 0) {
      position_ = slot_begin(slot + shape.shards);
    } else if (counts.cold != 0) {
      return SliceEnd::cold_keys;
    } else {
      walk_resident(slot, cells);
    }
  }
  return SliceEnd::walk_ended;
}

// Walks to the slot's end or until the budget is spent, but never ends within a position.
void KeyWalk::walk_resident(uint16_t slot, size_t& budget) {
  const uint64_t now_ms = store_.trusted_now_ms();
  Position at = position_;
  const bool whole = store_.table().visit_slot(
      range_.db, slot, hash_of(position_), [&](uint64_t hash, auto* entry) {
        const Position here = position_of(slot, hash);
        if (here != at && (budget == 0 || satisfied())) {
          at = here;
          return false;
        }
        at = here;
        if (budget > 0) --budget;
        ++seen_;
        if (entry->live_at(now_ms)) visit_key(here, entry->key(), storage::type_of(entry->state()));
        return true;
      });
  position_ = whole ? slot_begin(slot + 1u) : at;
}

void KeyWalk::visit_key(Position position, std::string_view name, storage::ElementType type) {
  if (is_own_key(name)) [[unlikely]]
    return;
  ++visited_;
  visit_(position, name, type);
}

// Returns how many cells or rows the next stretch should have.
size_t KeyWalk::wanted() const {
  return static_cast<size_t>(std::min<uint64_t>(range_.keys_max - visited_, kRowsPerRead - 1)) + 1;
}

// Copies the entries in memory.
KeyWalk::Stretch KeyWalk::begin_stretch() {
  const uint16_t slot = slot_of(position_);
  Stretch stretch;
  Position at = position_;
  const size_t wanted_cells = wanted();
  const bool whole = store_.table().visit_slot(
      range_.db, slot, hash_of(position_), [&](uint64_t hash, auto* entry) {
        const Position here = position_of(slot, hash);
        const bool enough = here != at && stretch.before.size() >= wanted_cells;
        at = here;
        if (enough) return false;
        const bool tombstone = entry->form() == storage::Form::tombstone;
        stretch.before.push_back({hash, entry->expiry_ms(), tombstone,
                                  storage::type_of(entry->state()), std::string(entry->key())});
        return true;
      });
  stretch.end = whole ? slot_begin(slot + 1u) : at;
  return stretch;
}

// Reads at least the rows of one position, and shortens the stretch to the positions that it has
// read completely.
runtime::Async<runtime::Status> KeyWalk::read_rows(Stretch& stretch) {
  using Rows = std::pair<std::vector<storage::ColdResult>, bool>;  // and whether more follow
  const runtime::Channel<Rows> scanned;
  const uint16_t slot = slot_of(position_);
  for (uint64_t from_hash = hash_of(position_);;) {
    store_.cold_reader().scan({slot, range_.db, from_hash}, wanted(), kRowBytesPerRead, env_.loop(),
                              scanned.sender());
    const Rows rows = co_await scanned;
    runtime::Status status = add_rows(rows.first, stretch);
    if (!status || !rows.second) co_return status;
    // Everything below this hash has been read; more may share its position.
    from_hash = rows.first.back().key.hash + 1;
    const Position complete = position_of(slot, from_hash);
    if (complete == position_) continue;
    stretch.end = std::min(stretch.end, complete);
    co_return status;
  }
}

runtime::Status KeyWalk::add_rows(const std::vector<storage::ColdResult>& results,
                                  Stretch& stretch) {
  using Kind = storage::ColdResult::Kind;
  for (const storage::ColdResult& result : results) {
    if (result.kind == Kind::failed) return std::unexpected(result.error);
    if (result.kind == Kind::damaged && range_.fails_on_damage &&
        store_.damage().note_if_needed(result.key)) {
      return runtime::fail("a row of slot " + std::to_string(result.key.slot) + " is damaged");
    }
    if (result.kind != Kind::found) continue;
    storage::visit_row(result.row, [&](const storage::RowEntry& of) {
      const bool tombstone = of.state.form == storage::Form::tombstone;
      stretch.rows.push_back({result.key.hash, of.state.expiry_ms, tombstone,
                              storage::type_of(of.state), std::string(of.key)});
    });
  }
  seen_ += results.size();
  return {};
}

// Whether what was in memory or on disk when the read began is a key that clients see now.
bool KeyWalk::visible(uint16_t slot, const Found& found) const {
  const uint64_t now_ms = store_.trusted_now_ms();
  const storage::Entry* entry = store_.find({found.name, found.hash, slot, range_.db});
  if (entry != nullptr) return entry->live_at(now_ms);
  const storage::SlotCounts& counts = store_.table().counts(range_.db, slot);
  if (found.tombstone || counts.cold == 0 || counts.rows_stale) return false;
  return found.expiry_ms == 0 || now_ms < found.expiry_ms;
}

void KeyWalk::visit_stretch(const Stretch& stretch) {
  const uint16_t slot = slot_of(position_);
  const auto place = [](const Found& of) {
    return std::pair<uint64_t, std::string_view>(of.hash, of.name);
  };
  std::vector<std::pair<uint64_t, std::string_view>> noted;
  noted.reserve(stretch.before.size());
  for (const Found& key : stretch.before) noted.push_back(place(key));
  std::ranges::sort(noted);
  const auto consider = [&](const Found& of) {
    const Position position = position_of(slot, of.hash);
    if (position >= stretch.end) return;
    if (visible(slot, of)) visit_key(position, of.name, of.type);
  };
  for (const Found& key : stretch.before) consider(key);
  for (const Found& row : stretch.rows) {
    if (!std::ranges::binary_search(noted, place(row))) consider(row);
  }
  seen_ += stretch.before.size();
  position_ = stretch.end;
}

}  // namespace quorate::redis
