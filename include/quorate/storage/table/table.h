// The Table is a shard's hash table of the keys that are in memory, ordered by (slot, db, hash).
//
// Each (db, slot) has a *run*: an array of 8-byte cells, sorted by the hashes of their keys. A
// cell's home position is its hash scaled to the run's capacity, and collisions move right. A run
// is therefore both an open-addressing table with ordered linear probing and a sorted sequence for
// checkpoints, SCAN and slot transfers. Capacities follow the allocator's size classes, four per
// doubling. Above RunEditor::kCellsMax cells, a run splits in two by the next bit of the hash
// (order-preserving extendible hashing), so an insertion never moves more than one run. Keys with
// equal hashes are adjacent and are distinguished by name. table_run.h has the details.
//
// A lookup takes three dependent memory reads: run, cell, entry. The prefetch functions start them
// for a whole batch of keys. Thread: the shard's. The table owns its entries. See
// docs/internals/storage.md.
#pragma once

#include <boost/container/flat_map.hpp>
#include <boost/container/small_vector.hpp>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <span>
#include <utility>
#include <vector>

#include "quorate/object/key.h"
#include "quorate/storage/table/table_run.h"
#include "quorate/storage/value/collection.h"
#include "quorate/storage/value/entry.h"

namespace quorate::storage {

class RunEditor;

// The shard's counters for one (db, slot). The table maintains `resident`, `entry_bytes` and
// `tombstone_words`, and only stores the others. They fit in one cache line, because every change
// touches them.
struct alignas(64) SlotCounts {
  uint32_t resident = 0;          // cells in the table, tombstones included
  uint32_t live = 0;              // keys visible to clients, including expired ones not yet removed
  uint32_t cold = 0;              // rows on disk that have no cell, tombstones included
  uint32_t volatile_keys = 0;     // live keys with an expiry, cold ones included
  uint32_t dirty = 0;             // resident entries with changes that are not yet checkpointed
  uint32_t on_disk = 0;           // keys in the slot's rows after the running checkpoint commits
  uint32_t volatile_on_disk = 0;  // the part of on_disk that has an expiry
  uint32_t tombstones_on_disk = 0;  // the part of on_disk that is tombstones
  bool rows_stale = false;          // rows on disk predate a flush and must not be read
  // A row on disk may be newer than the slot's saved clock, because the slot was checkpointed in
  // parts.
  bool rows_ahead = false;
  bool rows_shared = false;      // a row on disk may contain several keys with the same hash
  uint32_t tombstone_words = 0;  // the part of entry_bytes that is tombstones, in units of 8 bytes
  uint64_t next_expiry_ms = UINT64_MAX;  // no key of the slot expires before this
  uint64_t entry_bytes = 0;              // memory used by the resident entries
  uint64_t dirty_bytes = 0;              // memory used by the dirty entries
};
static_assert(sizeof(SlotCounts) == 64);

class Table {
 public:
  // The table serves the slots with slot % shards == shard. `hash_of` must return each key's hash.
  Table(unsigned shard, unsigned shards, unsigned databases, KeyHash hash_of);
  ~Table();
  Table(const Table&) = delete;
  Table& operator=(const Table&) = delete;

  // To look up a batch, make separate passes: hash all keys, prefetch all runs (and counts, for
  // writes), prefetch all entries, then find. The cache misses overlap less if the prefetches share
  // a loop with the hashing.
  void prefetch_run(const object::Key& key) const {
    const Database& database = databases_[key.db];
    if (database.runs != nullptr) runtime::prefetch_lines(&database.runs[index_of(key.slot)], 1);
  }
  void prefetch_counts(const object::Key& key) const {
    const Database& database = databases_[key.db];
    if (database.runs != nullptr) runtime::prefetch_lines(&database.counts[index_of(key.slot)], 1);
  }
  // for_each_key(visit) must call visit(const object::Key&) for each key of the batch. The loop
  // bodies are kept short, because only then does the CPU overlap the page-table walks of several
  // keys.
  template <class ForEachKey>
  void prefetch_entries(ForEachKey&& for_each_key) const {
    const auto for_each_leaf = [&](auto&& visit) {
      for_each_key([&](const object::Key& key) {
        const Run* root = root_of(key.db, key.slot);
        if (root == nullptr) return;
        const Run& leaf = leaf_of(*root, key.hash);
        visit(leaf, leaf.tag_of(key.hash));
      });
    };
    for_each_leaf([](const Run& leaf, Cell::Tag tag) {
      runtime::prefetch_lines(first_probe(leaf, tag), kProbeLines);
    });
    boost::container::small_vector<const void*, 256> entries;
    for_each_leaf(
        [&](const Run& leaf, Cell::Tag tag) { entries.push_back(entry_near_home(leaf, tag)); });
    for (const void* entry : entries) runtime::prefetch_lines(entry, kEntryLines);
  }
  // The entry of this name, or null. Expired entries and tombstones are found too.
  Entry* find(const object::Key& key) const {
    return find_if(key, [&key](const Entry* entry) { return entry->key() == key.name; });
  }
  // Calls visit(entry) for all entries with the key's hash, whatever their name. visit must not
  // change the table, except by replace().
  template <class Visit>
  void visit_hash(const object::Key& key, Visit&& visit) const {
    find_if(key, [&](Entry* entry) {
      if (hash_of_(entry->key()) == key.hash) visit(entry);
      return false;
    });
  }
  bool has_hash(const object::Key& key) const {
    bool found = false;
    visit_hash(key, [&found](const Entry*) { found = true; });
    return found;
  }
  // REQUIRES: find(key) is null and entry->key() == key.name. Takes ownership.
  void insert(const object::Key& key, Entry* entry);
  // REQUIRES: find(key) == before. Puts `after` in its place and destroys `before`.
  void replace(const object::Key& key, Entry* before, Entry* after) {
    discard(exchange(key, before, after));
  }
  // Like replace(), but returns `before` to the caller.
  OwnedEntry exchange(const object::Key& key, Entry* before, Entry* after);
  // Destroys an entry that exchange() has returned, as replace() would have.
  void discard(OwnedEntry entry);
  // Accounts for an entry in the (db, slot) of `place` that has grown by `more` bytes, modulo 2^64.
  void resized(const object::Key& place, size_t more);
  // Calls Entry::assign() on an entry of this table, and updates the tally.
  bool assign(const object::Key& key, Entry* entry, const EntryState& state);
  // REQUIRES: find(key) == entry. Removes and destroys it.
  void erase(const object::Key& key, Entry* entry);

  // Calls visit(hash, entry) in ascending hash order for the cells of (db, slot) with hash >= from,
  // until it returns false. visit must not change the table, except by replace(). Returns false if
  // visit stopped it.
  template <class Visit>
  bool visit_slot(uint16_t db, uint16_t slot, uint64_t from, Visit&& visit) const {
    const Run* root = root_of(db, slot);
    return root == nullptr || visit_cells(*root, from, hash_of_, std::forward<Visit>(visit));
  }

  // Removes all entries of (db, slot) in constant time. free_detached() destroys them later.
  void detach_slot(uint16_t db, uint16_t slot);
  // Destroys about `entries` detached entries, a leaf at a time. Returns whether none is left.
  bool free_detached(size_t entries);
  bool has_detached() const { return !detached_.empty(); }
  // Returns the large collections whose entries were destroyed. Freeing them is slow, so the caller
  // can do it on another thread.
  std::vector<std::unique_ptr<Collection>> take_discarded() {
    if (!kept_.empty()) [[unlikely]]
      discard_unshared();
    return std::exchange(discarded_, {});
  }
  // Returns a pointer that keeps the collection alive after its entry is destroyed.
  std::shared_ptr<const Collection> keep(const Collection& elements);
  bool is_kept(const Collection* elements) const { return kept_.contains(elements); }

  // REQUIRES: slot % shards == shard, db < databases.
  SlotCounts& counts(uint16_t db, uint16_t slot);
  const SlotCounts& counts(uint16_t db, uint16_t slot) const;
  // Returns the counts of all slots of this shard in order, or none unless has_database().
  std::span<const SlotCounts> counts(uint16_t db) const {
    return {databases_[db].counts.get(), has_database(db) ? slots_ : 0};
  }
  // Whether the database has ever had a key in this table. If not, its counts() are all zero.
  bool has_database(uint16_t db) const;

  // Picks a random entry for eviction sampling, or returns null if the database is empty. The
  // choice is uniform unless the hashes are very skewed. It reads up to 2 KiB of sizes, which takes
  // hundreds of nanoseconds if they are not cached.
  Entry* sample(uint16_t db, uint64_t random, object::Key* key) const;

  size_t size() const;  // cells, all databases
  size_t size(uint16_t db) const { return databases_[db].cells; }
  size_t memory_bytes() const;  // allocated bytes of cells, entries and per-slot data
  // The allocated bytes of the database's entries, and the part of those that is tombstones.
  size_t entry_bytes(uint16_t db) const { return databases_[db].entry_bytes; }
  size_t tombstone_bytes(uint16_t db) const { return databases_[db].tombstone_bytes; }
  // The per-slot data that each database takes once it has had a key.
  size_t bytes_per_database() const;
  // Statistics over all entries, including detached ones.
  struct Tally {
    size_t tombstone_bytes = 0;
    size_t compressed_values = 0, saved_bytes = 0;  // saved_bytes is modulo 2^64
    // The number of entries that use each dictionary (compressed_value.h). No number is 0.
    boost::container::flat_map<uint32_t, size_t> entries_by_dictionary;
    uint64_t released_dictionaries = 0;  // how often such a number has reached 0
  };
  const Tally& tally() const { return tally_; }
  unsigned databases() const { return static_cast<unsigned>(databases_.size()); }
  // The total number of cells moved within runs, which measures the work of insertions and
  // erasures.
  uint64_t moved_cells() const;

 private:
  // Runs and counts are separate arrays, so that lookups read only the runs, which stay cached.
  struct Database {
    std::unique_ptr<Run[]> runs;  // by slot / shards; null until first used
    std::unique_ptr<SlotCounts[]> counts;
    std::vector<size_t> group_cells;  // cells per kGroupSlots slots, for sample()
    size_t cells = 0, entry_bytes = 0, tombstone_bytes = 0;
  };
  static constexpr size_t kGroupSlots = 128;
  // kProbeLines covers the cells that cells_below() reads. kEntryLines covers the header, the key
  // and a payload of a hundred bytes. Measured on a busy machine, the third line costs a bare find
  // 6 to 13 ns, and saves 20 to 30 ns when such a payload is read.
  static constexpr int kProbeLines = 2;
  static constexpr int kEntryLines = 3;

  // Computes slot / shards_ by multiplication; a division would be the slowest step of a lookup.
  size_t index_of(uint16_t slot) const { return (slot * reciprocal_) >> 32; }
  const Run* root_of(uint16_t db, uint16_t slot) const {
    const Run* runs = databases_[db].runs.get();
    return runs == nullptr ? nullptr : runs + index_of(slot);
  }
  template <class Accept>
  Entry* find_if(const object::Key& key, Accept&& accept) const {
    const Run* root = root_of(key.db, key.slot);
    if (root == nullptr) return nullptr;
    const Cell* const cell = find_cell(leaf_of(*root, key.hash), key.hash, accept);
    return cell == nullptr ? nullptr : cell->entry();
  }
  Database& opened(uint16_t db);
  void count(Database& database, size_t index, ptrdiff_t cells);
  void tally(const Entry& entry, ptrdiff_t times);
  void tally(const object::Key& key, const Entry& entry, ptrdiff_t times);
  void destroy(Entry* entry);
  void discard_unshared();
  const Run& leaf_at_random(const Database& database, size_t rank, uint64_t random,
                            size_t* index) const;

  unsigned shard_;
  unsigned shards_;
  uint64_t reciprocal_;
  size_t slots_;  // of this shard
  std::vector<Database> databases_;
  size_t database_bytes_ = 0;
  size_t entry_bytes_ = 0;
  Tally tally_;
  KeyHash hash_of_;
  std::unique_ptr<RunEditor> editor_;
  std::vector<std::unique_ptr<Collection>> discarded_;
  // The owners for keep(). An owner is empty until the collection's entry is destroyed.
  std::map<const Collection*, std::shared_ptr<std::unique_ptr<Collection>>> kept_;
  std::deque<Run> detached_;
  size_t detached_place_ = 0;  // the next leaf to free, if detached_.front() is a directory
};

}  // namespace quorate::storage
