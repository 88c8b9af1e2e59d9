#include "quorate/storage/table/table.h"

#include <algorithm>
#include <cassert>
#include <utility>

#include "quorate/object/codec.h"
#include "quorate/runtime/assert.h"
#include "quorate/storage/value/compressed_value.h"
#include "quorate/storage/value/key_context.h"

#include "storage/table/run_editor.h"
#include "storage/value/terse_collection.h"

namespace quorate::storage {
namespace {

constexpr size_t kLargeBytes = 512u << 10;
constexpr size_t kTombstoneWordBytes = 8;  // Every allocation is a multiple of this.

// SplitMix64's finaliser. It derives all the random numbers for a sample from one.
uint64_t mixed(uint64_t value) {
  value += 0x9e3779b97f4a7c15u;
  value = (value ^ (value >> 30)) * 0xbf58476d1ce4e5b9u;
  value = (value ^ (value >> 27)) * 0x94d049bb133111ebu;
  return value ^ (value >> 31);
}

// Scales a random number to [0, limit).
size_t scaled(uint64_t random, size_t limit) {
  return static_cast<size_t>(static_cast<object::Uint128>(random) * limit >> 64);
}

struct CompressionFacts {
  size_t plain_bytes = 0;
  Dictionary::Id dictionary = Dictionary::kNone;
};

CompressionFacts facts_of(const EntryState& compressed) {
  thread_local std::string scratch;
  if (is_terse(compressed)) {
    expand_terse(compressed, scratch);
    return {scratch.size()};
  }
  const EntryState part = compressed_part_of(compressed, scratch);
  const size_t context_bytes = compressed.payload.size() - part.payload.size();
  const auto value = CompressedValue::parse(part.form, part.payload);
  return {context_bytes + value->plain_bytes(), value->dictionary};
}

}  // namespace

Table::Table(unsigned shard, unsigned shards, unsigned databases, KeyHash hash_of)
    : shard_(shard),
      shards_(shards),
      reciprocal_(((uint64_t{1} << 32) + shards - 1) / shards),
      slots_((object::kSlots - shard + shards - 1) / shards),
      databases_(databases),
      hash_of_(std::move(hash_of)),
      editor_(std::make_unique<RunEditor>(hash_of_)) {
  QUORATE_ASSERT(shard < shards && shards <= object::kSlots && databases > 0);
}

Table::~Table() {
  for (Database& database : databases_) {
    for (size_t index = 0; database.runs != nullptr && index < slots_; ++index) {
      detached_.push_back(database.runs[index]);
    }
  }
  free_detached(SIZE_MAX);
}

void Table::tally(const Entry& entry, ptrdiff_t times) {
  const auto factor = static_cast<size_t>(times);  // modulo 2^64: may be negative
  if (entry.form() == Form::tombstone) tally_.tombstone_bytes += factor * entry.memory_bytes();
  if (!entry.compressed()) [[likely]]
    return;
  tally_.compressed_values += factor;
  const auto [plain_bytes, dictionary] = facts_of(entry.state());
  tally_.saved_bytes += factor * (entry.memory_bytes_with(plain_bytes) - entry.memory_bytes());
  if (dictionary == Dictionary::kNone) return;
  size_t& entries = tally_.entries_by_dictionary[dictionary];
  entries += factor;
  if (entries != 0) return;
  tally_.entries_by_dictionary.erase(dictionary);
  ++tally_.released_dictionaries;
}

// This is for an entry that enters or leaves the place of `key`.
void Table::tally(const object::Key& key, const Entry& entry, ptrdiff_t times) {
  tally(entry, times);
  if (entry.form() != Form::tombstone) return;
  const size_t bytes = static_cast<size_t>(times) * entry.memory_bytes();
  Database& database = databases_[key.db];
  database.tombstone_bytes += bytes;
  database.counts[index_of(key.slot)].tombstone_words +=
      static_cast<uint32_t>(bytes / kTombstoneWordBytes);
}

void Table::destroy(Entry* entry) {
  tally(*entry, -1);
  discard(OwnedEntry(entry));
}

void Table::discard(OwnedEntry entry) {
  const Collection* const elements = entry->collection();
  if (elements == nullptr) return;
  if (const auto kept = kept_.find(elements); kept != kept_.end()) {
    *kept->second = entry->release_collection();
  } else if (elements->tree().memory_bytes() > kLargeBytes) {
    discarded_.push_back(entry->release_collection());
  }
}

std::shared_ptr<const Collection> Table::keep(const Collection& elements) {
  auto& owner = kept_[&elements];
  if (owner == nullptr) owner = std::make_shared<std::unique_ptr<Collection>>();
  return {owner, &elements};
}

void Table::discard_unshared() {
  std::erase_if(kept_, [this](const auto& kept) {
    if (kept.second.use_count() > 1) return false;
    discarded_.push_back(std::move(*kept.second));
    return true;
  });
}

void Table::insert(const object::Key& key, Entry* entry) {
  Database& database = opened(key.db);
  const size_t index = index_of(key.slot);
  assert(hash_of_(entry->key()) == key.hash);
  editor_->insert(database.runs[index], key.hash, entry, database.counts[index].resident);
  tally(key, *entry, 1);
  resized(key, entry->memory_bytes());
  count(database, index, 1);
}

OwnedEntry Table::exchange(const object::Key& key, Entry* before, Entry* after) {
  Cell* const cell = cell_of(leaf_of(*root_of(key.db, key.slot), key.hash), key.hash, before);
  *cell = {cell->tag(), after};
  tally(key, *after, 1);
  tally(key, *before, -1);
  resized(key, after->memory_bytes() - before->memory_bytes());
  return OwnedEntry(before);
}

bool Table::assign(const object::Key& key, Entry* entry, const EntryState& state) {
  tally(key, *entry, -1);
  const bool assigned = entry->assign(state);
  tally(key, *entry, 1);
  return assigned;
}

void Table::resized(const object::Key& place, size_t more) {
  entry_bytes_ += more;
  Database& database = databases_[place.db];
  database.entry_bytes += more;
  database.counts[index_of(place.slot)].entry_bytes += more;
}

void Table::erase(const object::Key& key, Entry* entry) {
  Database& database = databases_[key.db];
  const size_t index = index_of(key.slot);
  editor_->erase(database.runs[index], key.hash, entry);
  resized(key, -entry->memory_bytes());
  count(database, index, -1);
  tally(key, *entry, -1);
  discard(OwnedEntry(entry));
}

void Table::detach_slot(uint16_t db, uint16_t slot) {
  Database& database = databases_[db];
  if (database.runs == nullptr) return;
  const size_t index = index_of(slot);
  SlotCounts& counts = database.counts[index];
  if (counts.resident == 0) return;
  detached_.push_back(std::exchange(database.runs[index], Run{}));
  entry_bytes_ -= counts.entry_bytes;
  database.entry_bytes -= std::exchange(counts.entry_bytes, 0);
  database.tombstone_bytes -= kTombstoneWordBytes * std::exchange(counts.tombstone_words, 0);
  count(database, index, -static_cast<ptrdiff_t>(counts.resident));
}

bool Table::free_detached(size_t entries) {
  while (entries > 0 && !detached_.empty()) {
    Run& root = detached_.front();
    const Run leaf = root.is_directory() ? root.leaves[detached_place_] : root;
    visit_entries(leaf.cells, leaf.end(), [this](Entry* entry) {
      destroy(entry);
      return true;
    });
    entries -= std::min<size_t>(entries, std::max(leaf.size, 1u));
    if (editor_->clear_next(root, detached_place_)) detached_.pop_front();
  }
  return detached_.empty();
}

SlotCounts& Table::counts(uint16_t db, uint16_t slot) {
  QUORATE_ASSERT(slot % shards_ == shard_);
  return opened(db).counts[index_of(slot)];
}

const SlotCounts& Table::counts(uint16_t db, uint16_t slot) const {
  QUORATE_ASSERT(slot % shards_ == shard_);
  static constexpr SlotCounts kNone;
  const Database& database = databases_[db];
  return database.counts == nullptr ? kNone : database.counts[index_of(slot)];
}

bool Table::has_database(uint16_t db) const { return databases_[db].runs != nullptr; }

Entry* Table::sample(uint16_t db, uint64_t random, object::Key* key) const {
  const Database& database = databases_[db];
  if (database.cells == 0) return nullptr;
  size_t index = 0;
  const size_t rank = scaled(mixed(random), database.cells);
  random = mixed(~random);
  const Run& leaf = leaf_at_random(database, rank, random, &index);
  // Retry random positions while they are empty, because taking the next cell would favour cells
  // after gaps. At the lowest load, one sample in a hundred still falls back to the next cell.
  const auto span = static_cast<size_t>(leaf.end() - leaf.cells);
  size_t position = 0;
  for (int attempt = 0; attempt < 8; ++attempt) {
    random = mixed(random);
    position = scaled(random, span);
    if (!leaf.cells[position].empty()) break;
  }
  while (leaf.cells[position].empty()) position = position + 1 == span ? 0 : position + 1;
  Entry* const entry = leaf.cells[position].entry();
  *key = {entry->key(), hash_of_(entry->key()), static_cast<uint16_t>(index * shards_ + shard_),
          db};
  return entry;
}

// Returns the leaf that contains the cell of this rank. If that slot is a directory, picks one of
// its leaves with a probability proportional to the leaf's share of the hash space.
const Run& Table::leaf_at_random(const Database& database, size_t rank, uint64_t random,
                                 size_t* index) const {
  size_t group = 0;
  while (rank >= database.group_cells[group]) rank -= database.group_cells[group++];
  const auto cells = [&](size_t i) -> size_t {
    return database.runs[i].is_directory() ? database.counts[i].resident : database.runs[i].size;
  };
  *index = group * kGroupSlots;
  while (rank >= cells(*index)) rank -= cells((*index)++);
  const Run& root = database.runs[*index];
  if (!root.is_directory()) return root;
  size_t place = random >> (64 - root.depth);
  while (root.leaves[place].size == 0) place = (place + 1) & ((size_t{1} << root.depth) - 1);
  return root.leaves[place];
}

size_t Table::size() const {
  size_t cells = 0;
  for (const Database& database : databases_) cells += database.cells;
  return cells;
}

size_t Table::memory_bytes() const {
  return database_bytes_ + entry_bytes_ + editor_->memory_bytes();
}

size_t Table::bytes_per_database() const {
  return allocation_bytes(slots_ * sizeof(Run)) + allocation_bytes(slots_ * sizeof(SlotCounts));
}

uint64_t Table::moved_cells() const { return editor_->moved_cells(); }

Table::Database& Table::opened(uint16_t db) {
  Database& database = databases_[db];
  if (database.runs == nullptr) {
    database.runs = std::make_unique<Run[]>(slots_);
    database.counts = std::make_unique<SlotCounts[]>(slots_);
    database.group_cells.resize((slots_ + kGroupSlots - 1) / kGroupSlots);
    database_bytes_ += bytes_per_database();
  }
  return database;
}

void Table::count(Database& database, size_t index, ptrdiff_t cells) {
  const auto change = static_cast<size_t>(cells);  // modulo 2^64: may be negative
  database.counts[index].resident += static_cast<uint32_t>(change);
  database.group_cells[index / kGroupSlots] += change;
  database.cells += change;
}

}  // namespace quorate::storage
