// StoreCore is the in-memory state of a shard's store, which all parts of the store share: the
// table of entries, the slot clocks (version vectors), the hybrid logical clock and the counters.
//
// Its methods put entries into the table and keep the counters, the dirty marks, the undo log of
// tentative changes and the compression queue in step with that. They neither journal nor publish a
// change: the caller does that first. Code outside src/storage must therefore not call its mutating
// methods. ShardStore owns it. Thread: the shard's.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string_view>

#include "quorate/object/hlc.h"
#include "quorate/object/key.h"
#include "quorate/runtime/loop.h"
#include "quorate/runtime/random.h"
#include "quorate/storage/store/absent_keys.h"
#include "quorate/storage/store/key_counters.h"
#include "quorate/storage/store/slot_clocks.h"
#include "quorate/storage/store/store_settings.h"
#include "quorate/storage/store/value_reader.h"
#include "quorate/storage/table/table.h"
#include "quorate/storage/value/collection.h"
#include "quorate/storage/value/entry.h"
#include "quorate/storage/value/entry_codec.h"

namespace quorate::storage {

class CompressionQueue;
class KeyPools;
class KeyUsage;
class SegmentPager;
class UndoLog;

// The value that a write gives to a key or an element.
struct NewValue {
  Form form = Form::raw;
  uint64_t expiry_ms = 0;
  std::string_view payload;
};
inline constexpr NewValue kNoValue{Form::tombstone, 0, {}};

// What a change applies to: a key's value, or one element of its collection. An element has
// versions like a key of its own, but shares the causal context of its key.
struct WriteTarget {
  const object::Key& key;
  Entry* entry = nullptr;            // the key's entry, if it has one
  std::string_view element = {};     // empty if the target is the key itself
  std::optional<EntryState> before;  // the current state of the target, unless it is absent
  std::unique_ptr<Collection> made;  // a new collection, if the entry has no unpacked one
  ElementPlace place = {};           // where the element is, or belongs

  const Collection* elements() const {
    if (made != nullptr || entry == nullptr) return made.get();
    return entry->collection();
  }
};

class StoreCore {
 public:
  // REQUIRES: `loop`, `random` and `actors` outlive this.
  StoreCore(runtime::Loop& loop, runtime::Random& random, const object::ActorTable& actors,
            StoreShape shape, StoreSettings settings);
  ~StoreCore();
  // REQUIRES: called once, before the first entry is made. `compression` may be null.
  void attach(KeyPools& pools, SegmentPager& pager, CompressionQueue* compression);

  const StoreShape& shape() const { return shape_; }
  StoreSettings& settings() { return settings_; }
  const StoreSettings& settings() const { return settings_; }
  StoreStatistics& statistics() { return statistics_; }
  const StoreStatistics& statistics() const { return statistics_; }
  runtime::Loop& loop() const { return loop_; }
  runtime::Random& random() const { return random_; }
  uint64_t now_ms() const { return loop_.clock().wall_ms(); }
  const object::ActorTable& actors() const { return actors_; }
  const CollectionContext& collection_context() const { return collections_; }
  Table& table() { return table_; }
  const Table& table() const { return table_; }
  SlotClocks& clocks() { return clocks_; }
  const SlotClocks& clocks() const { return clocks_; }
  object::HlcClock& hlc() { return hlc_; }
  KeyCounters& counters() { return counters_; }
  const KeyCounters& counters() const { return counters_; }
  AbsentKeys& absent_keys() { return absent_keys_; }
  // These are those of the database's pool (key_pools.h).
  KeyUsage& usage(uint16_t db) const;
  const EvictionSettings& eviction(uint16_t db) const;
  ValueReader& values() { return values_; }
  const ValueReader& values() const { return values_; }

  // See ShardStore::replicated() and ShardStore::set_keeps_tombstones().
  bool replicated() const { return replicated_; }
  bool keeps_tombstones() const { return keeps_tombstones_; }
  void set_replication(bool publishes_changes, bool keeps_tombstones) {
    keeps_tombstones_ = keeps_tombstones;
    replicated_ = publishes_changes || keeps_tombstones;
  }
  // Whether all replicas can read a trim, and a counter's change with an expiry (object/change.h).
  bool sends_newest_changes() const { return sends_newest_changes_; }
  void set_sends_newest_changes(bool on) { sends_newest_changes_ = on; }
  // While changes are tentative (preparer.h), each is recorded in the undo log. It is null
  // otherwise.
  void set_undo_log(UndoLog* undo) { undo_ = undo; }
  bool has_undo_log() const { return undo_ != nullptr; }
  // Whether the changes are certain to be rolled back.
  bool is_preparing() const;

  // ---- reading
  Entry* find(const object::Key& key) const { return table_.find(key); }
  // Whether a key that is not in memory may have a row on disk.
  bool is_cold(const object::Key& key) const { return table_.counts(key.db, key.slot).cold != 0; }
  SlotCounts& counts(const object::Key& key) { return table_.counts(key.db, key.slot); }
  // The number of resident and cold keys of the slot in all databases, including tombstones.
  uint64_t count_keys(uint16_t slot) const;
  bool has_keys(uint16_t slot) const { return count_keys(slot) != 0; }
  // Whether the collection is saved in segments and transferred in ranges.
  bool is_large(const Collection& elements) const {
    return elements.tree().memory_bytes() > settings_.large_collection_bytes ||
           elements.has_cold_segments();
  }
  // Whether a change is later than the last change of a state, in an order on which all replicas
  // agree. Concurrent removals thus leave the same tombstone everywhere.
  bool is_later(object::Dot dot, object::Hlc hlc, const EntryState& than) const;
  // Makes an entry that is in no table and belongs to the caller. A collection is unpacked.
  Entry* make_entry(std::string_view name, const EntryState& state) const;
  // Decodes what Collection::encode() wrote. Malformed bytes give an empty collection.
  std::unique_ptr<Collection> unpack(std::string_view encoded) const;

  // ---- changing. REQUIRES: `before` or `entry` is what find() returns for the key. A returned
  // entry is the key's new one.
  WriteTarget target(const object::Key& key, Entry* entry, std::string_view element) const;
  // Issues a timestamp that is later than that of the entry, which may be null.
  object::Hlc hlc_after(const Entry* entry) {
    return hlc_.next_after(entry != nullptr ? entry->hlc() : 0, now_ms());
  }
  // Issues a dot and a timestamp for a local change.
  EntryState next_state(const object::Key& key, const Entry* before, const NewValue& value);
  // What the journal record of a change says about the key's earlier state.
  Before before_of(const object::Key& key, const Entry* before) const;
  // These set the state of a key or an element, and mark the entry dirty.
  Entry* store(const object::Key& key, Entry* before, const EntryState& state);
  Entry* store(WriteTarget& at, const EntryState& state) {
    return at.element.empty() ? store(at.key, at.entry, state) : store_element(at, state);
  }
  // Gives a string the dot, the timestamp and the expiry of `state`, and keeps its payload.
  Entry* store_expiry(const object::Key& key, Entry* entry, const EntryState& state);
  // See Collection::erase_run(). A store() of another element must follow, which updates the entry.
  // REQUIRES: the elements are resident.
  void erase_run(const object::Key& key, Entry* entry, size_t first, size_t count);
  // Removes a visible key of a store without replicas. If the key has a row, a tombstone hides it
  // until the next checkpoint.
  void drop(const object::Key& key, Entry* before, const EntryState& state);
  // Puts `after` in the place of `before`, which may be null, and copies its marks. The new entry
  // is not dirty yet, and the caller must have called count_change().
  Entry* exchange(const object::Key& key, Entry* before, Entry* after);
  // Replaces the entry by one with the same marks and another representation of its value.
  Entry* restate(const object::Key& key, Entry* entry, const EntryState& state,
                 Lifetime lifetime = Lifetime::unknown);
  // Replaces a clean collection by its encoded form, if it is small and simple.
  void pack(const object::Key& key, Entry* entry, std::string_view encoded);
  // Keeps the memory counts right while change() alters the entry's collection in place. REQUIRES:
  // change() loads no cold segment, which would be counted twice.
  template <class Change>
  void resize(const object::Key& key, Entry* entry, Change&& change) {
    const bool dirty = entry->dirty();
    if (dirty) counters_.unmark_dirty(counts(key), entry);
    const size_t bytes = entry->memory_bytes();
    change();
    table_.resized(key, entry->memory_bytes() - bytes);
    if (dirty) counters_.mark_dirty(counts(key), entry);
  }
  // Updates the counters for a key that is about to get this visibility and expiry.
  void count_change(const object::Key& key, Entry* before, bool visible, uint64_t expiry_ms);
  // Records accesses on another node (reported_access() in eviction.h). Any module may call it.
  void note_reported_uses(const object::Key& key, uint64_t uses);
  // Offers a new or loaded value to the compression queue.
  void note_stored(const object::Key& key, Entry* entry);

 private:
  Entry* store_element(WriteTarget& at, const EntryState& state);
  void note_removed(const object::Key& key, const EntryState& tombstone);
  void note_existed(const object::Key& key);
  void replace(const object::Key& key, Entry* before, Entry* after, bool was_dirty);

  const StoreShape shape_;
  StoreSettings settings_;
  runtime::Loop& loop_;
  runtime::Random& random_;
  Table table_;
  SlotClocks clocks_;
  const object::ActorTable& actors_;
  CollectionContext collections_;
  object::HlcClock hlc_;
  bool replicated_ = false;
  bool keeps_tombstones_ = false;
  bool sends_newest_changes_ = false;
  UndoLog* undo_ = nullptr;
  CompressionQueue* compression_ = nullptr;
  KeyCounters counters_;
  ValueReader values_;
  StoreStatistics statistics_;
  AbsentKeys absent_keys_{actors_};
  KeyPools* pools_ = nullptr;
};

}  // namespace quorate::storage
