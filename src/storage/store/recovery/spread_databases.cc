#include "quorate/storage/store/recovery/spread_databases.h"

#include <algorithm>
#include <fmt/format.h>
#include <map>
#include <set>
#include <utility>
#include <vector>

#include "quorate/object/baseline.h"
#include "quorate/runtime/log.h"
#include "quorate/runtime/random.h"
#include "quorate/runtime/uv_loop.h"
#include "quorate/storage/store/checkpoints/saved_slot.h"
#include "quorate/storage/store/recovery/recovery.h"
#include "quorate/storage/value/entry_codec.h"

#include "storage/journal/journal_segment.h"

namespace quorate::storage {
namespace {

using object::CausalContext;
using runtime::Status;

constexpr uint64_t kJournalBytes = 1ull << 20;
constexpr uint64_t kRowsPerCall = 4096;
constexpr unsigned kNumberBits = 48;  // enough for the dots of one slot

uint16_t new_slot_of(uint16_t db) { return object::key_slot({}, db); }

// ---- numbers of changes

uint64_t moved(uint64_t n, uint16_t from) { return (from + 1ull) << kNumberBits | n; }

// Leaves out the dots that other replicas have already renumbered.
CausalContext moved(const CausalContext& dots, uint16_t from) {
  std::vector<CausalContext::Run> runs;
  for (const CausalContext::Run& run : dots.runs()) {
    if (run.last >> kNumberBits != 0) continue;
    runs.push_back({run.actor, moved(run.first, from), moved(run.last, from)});
  }
  return CausalContext::of(std::move(runs));
}

// Covers all renumbered dots of these actors with one run each, however many slots there were.
CausalContext all_moved(const CausalContext& dots) {
  CausalContext all;
  for (const CausalContext::Run& run : dots.runs()) {
    all.add_run({run.actor, 1ull << kNumberBits, object::Dot::kMaxN});
  }
  return all;
}

object::Totals moved(const object::Totals& totals, uint16_t from) {
  object::Totals result;
  for (const object::ActorTotal& item : totals.items()) {
    result.raise({{item.dot.actor, moved(item.dot.n, from)}, item.total});
  }
  return result;
}

runtime::Result<std::string> moved_object(std::string_view encoded, uint16_t from) {
  auto object = object::Object::decode(encoded);
  if (!object) return std::unexpected(object.error());
  object->seen = moved(object->seen, from);
  for (object::Element& element : object->elements) {
    for (object::Version& version : element.versions) {
      version.dot.n = moved(version.dot.n, from);
      const auto before = object::Baseline::decode(version.baseline.view());  // validated above
      version.baseline =
          object::Baseline{moved(before->erased, from), moved(before->absorbed, from)}.encode();
    }
  }
  std::string bytes;
  object->encode(bytes);
  return bytes;
}

// ---- rows

class Gathering {
 public:
  Gathering(RowStore::ReadTransaction& before, RowStore::WriteTransaction& after,
            std::vector<SavedSlot> saved, bool alone)
      : before_(before), after_(after), saved_(std::move(saved)), alone_(alone) {
    for (const SavedSlot& slot : saved_) slots_[slot.slot] = slot;
  }

  runtime::Result<uint64_t> run() {
    std::set<uint16_t> spread;
    for (const SavedSlot& slot : saved_) {
      for (const SavedCounts& of : slot.databases) {
        if (of.db != 0 && new_slot_of(of.db) != slot.slot) spread.insert(of.db);
      }
    }
    uint64_t keys = 0;
    for (const uint16_t db : spread) {
      auto moved = gather(db);
      if (!moved) return moved;
      keys += *moved;
    }
    for (const uint16_t slot : changed_) {
      if (auto status = save(slots_[slot]); !status) return std::unexpected(status.error());
    }
    return keys;
  }

 private:
  struct Place {
    uint64_t hash = 0;
    uint16_t slot = 0;
    auto operator<=>(const Place&) const = default;
  };

  // Moves the rows and saved counts of a database, and returns the number of its keys.
  runtime::Result<uint64_t> gather(uint16_t db) {
    SavedSlot& target = slots_[new_slot_of(db)];
    target.slot = new_slot_of(db);
    SavedCounts all;
    all.db = db;
    all.rows_ahead = all.rows_shared = false;
    std::vector<Place> places;
    for (const SavedSlot& slot : saved_) {
      const auto of = std::ranges::find(slot.databases, db, &SavedCounts::db);
      if (of == slot.databases.end()) continue;
      if (auto status = find_rows(slot.slot, db, places); !status) {
        return std::unexpected(status.error());
      }
      add(all, *of, slot.slot);
      std::erase_if(slots_[slot.slot].databases, [db](const auto& it) { return it.db == db; });
      changed_.insert(slot.slot);
      if (slot.slot == target.slot) continue;
      target.clock.join(alone_ ? all_moved(slot.clock) : moved(slot.clock, slot.slot));
    }
    std::ranges::sort(places);
    if (auto status = move_rows(db, places, all); !status) return std::unexpected(status.error());
    if (all.keys != 0 || !all.flushed.empty()) target.databases.push_back(all);
    changed_.insert(target.slot);
    return all.keys;
  }

  static void add(SavedCounts& all, const SavedCounts& of, uint16_t slot) {
    all.keys += of.keys;
    all.volatile_keys += of.volatile_keys;
    all.next_expiry_ms = std::min(all.next_expiry_ms, of.next_expiry_ms);
    all.rows_ahead = all.rows_ahead || of.rows_ahead;
    all.rows_shared = all.rows_shared || of.rows_shared;
    all.tombstones += of.tombstones;
    all.flushed.join(slot == new_slot_of(of.db) ? of.flushed : moved(of.flushed, slot));
    all.contexts_ahead = all.contexts_ahead || of.contexts_ahead;
  }

  Status find_rows(uint16_t slot, uint16_t db, std::vector<Place>& places) {
    return before_.scan({slot, db, 0}, [&](const RowStore::Row& row) {
      if (row.key.slot != slot || row.key.db != db) return false;
      places.push_back({row.key.hash, slot});
      return true;
    });
  }

  // Writes the new rows in ascending order. Keys from several slots that have the same hash come to
  // share a row.
  Status move_rows(uint16_t db, const std::vector<Place>& places, SavedCounts& counts) {
    RowBytes row;
    for (size_t i = 0; i < places.size(); ++i) {
      const auto [hash, slot] = places[i];
      const bool shared = i > 0 && places[i - 1].hash == hash;
      counts.rows_shared = counts.rows_shared || shared;
      if (!shared) {
        row.clear();
        append_row_header(row);
      }
      if (auto status = append_moved({slot, db, hash}, row); !status) return status;
      auto status = after_.put({new_slot_of(db), db, hash}, {row.data(), row.size()});
      if (status && slot != new_slot_of(db)) status = after_.erase({slot, db, hash});
      if (!status) return status;
    }
    return {};
  }

  Status append_moved(const RowKey& from, RowBytes& row) {
    auto found = before_.get(from);
    if (!found) return std::unexpected(found.error());
    Status status;
    const bool whole =
        *found && !(*found)->damaged && visit_row((*found)->value, [&](const RowEntry& entry) {
          if (status) status = append_moved(entry, from, row);
        });
    if (whole && status) return {};
    return runtime::fail(fmt::format(
        "a row of database {} is damaged, so the data cannot be taken over: restore it from a "
        "backup, or, if this is a node of a cluster, start an empty one in its place",
        from.db));
  }

  static Status append_moved(const RowEntry& entry, const RowKey& from, RowBytes& row) {
    EntryState state = entry.state;
    std::string payload;
    if (from.slot != new_slot_of(from.db)) {
      state.dot.n = moved(state.dot.n, from.slot);
      const bool plain = state.form == Form::raw || state.form == Form::counter;
      if (!plain && !state.payload.empty()) {
        auto object = moved_object(state.payload, from.slot);
        if (!object) return std::unexpected(object.error());
        payload = *std::move(object);
        state.payload = payload;
      }
    }
    append_row_entry(row, entry.key, state);
    return {};
  }

  Status save(const SavedSlot& slot) {
    std::string clock;
    encode_clock(slot.clock, slot.forgotten, clock);
    auto status = after_.put_meta(clock_record_name(slot.slot), clock);
    if (!status) return status;
    return after_.put_meta(count_record_name(slot.slot), encode_counts(slot.databases));
  }

  RowStore::ReadTransaction& before_;
  RowStore::WriteTransaction& after_;
  const std::vector<SavedSlot> saved_;
  const bool alone_;
  std::map<uint16_t, SavedSlot> slots_;  // the new records
  std::set<uint16_t> changed_;
};

bool is_of_one_node(const object::ActorTable& actors) {
  const auto node = [&actors](size_t i) { return actors.actor(object::ActorId(i))->node; };
  for (size_t i = 1; i < actors.size(); ++i) {
    if (node(i) != node(0)) return false;
  }
  return true;
}

// Recovers all keys in their old slots, and writes them to the rows with a checkpoint.
Status replay_journals_into_rows(const SpreadDatabases& data) {
  const auto loop = runtime::UvLoop::make();
  const auto random = runtime::make_system_random();
  auto worker = runtime::make_worker_thread("checkpoint");
  ColdReader reader(data.rows, {worker.get()});
  auto journal = Journal::open(
      data.files, *loop, *worker,
      {.directory = data.directory, .generation = data.generation, .segment_bytes = kJournalBytes});
  if (!journal) return std::unexpected(journal.error());
  StoreSettings settings;
  settings.memory_bytes_max = data.memory_bytes_max;
  ShardStore store({*loop, *random, *std::move(journal), data.rows, reader, *worker, data.actors},
                   data.shape, settings);
  store.set_keeps_tombstones(true);
  ShardStore* const stores[] = {&store};
  const auto fetch = [&reader](const std::vector<RowKey>& keys) {
    std::vector<ColdResult> rows;
    rows.reserve(keys.size());
    for (const RowKey& key : keys) rows.push_back(reader.read_blocking(key));
    return rows;
  };
  auto report =
      recover({data.files, data.directory, data.rows, fetch, stores, data.generation, data.repair});
  if (!report) return std::unexpected(report.error());
  for (const std::string& line : report->torn) spdlog::warn("{}", line);
  Status written;
  loop->set_turn_end([&] { written = store.end_turn(); });
  store.checkpoint([&loop] { loop->stop(); });
  loop->run();
  worker.reset();  // stops before the objects that its tasks use are destroyed
  return written;
}

}  // namespace

runtime::Result<bool> has_spread_databases(runtime::FileSystem& files,
                                           const std::string& directory) {
  return has_journal_of(files, directory, kSpreadDatabasesVersion);
}

runtime::Result<uint64_t> gather_rows(RowStore& rows, bool alone) {
  auto reading = rows.begin_read();
  if (!reading) return std::unexpected(reading.error());
  auto saved = read_saved_slots(**reading);
  if (!saved) return std::unexpected(saved.error());
  auto writing = rows.begin_write();
  if (!writing) return std::unexpected(writing.error());
  auto keys = Gathering(**reading, **writing, *std::move(saved), alone).run();
  if (!keys) return keys;
  if (auto committed = (*writing)->commit(); !committed) return std::unexpected(committed.error());
  return keys;
}

Status gather_spread_databases(const SpreadDatabases& data) {
  spdlog::info(
      "The data is of an earlier release: migrating it. If that is interrupted, the next start "
      "continues");
  if (auto taken = replay_journals_into_rows(data); !taken) return taken;
  const auto keys = gather_rows(data.rows, is_of_one_node(data.actors));
  if (!keys) return std::unexpected(keys.error());
  spdlog::info("Migration finished; {} keys of databases other than 0 have moved to another slot",
               *keys);
  return remove_journals(data.files, data.directory, 0, data.generation + 1);
}

}  // namespace quorate::storage
