// ShardStore: all data of one shard, and the only way to change it.
//
// It joins the object table (what is in memory), the journal (what happened), the row store (what
// is on disk) and the slot clocks (which dots are here), and keeps their promises to each other:
// every change takes a dot and a journal record before it can be seen, a dirty entry stays in
// memory until a checkpoint has committed it, a key without a cell is absent unless its slot has
// cold rows.
//
// Life of a key: put() makes or overwrites an entry, dirty; a checkpoint writes the row, the entry
// is clean; under memory pressure a clean entry is demoted, its row stays (cold); the next access
// finds it cold, load()s it and is resumed. A removed key whose row is still on disk stays as a
// tombstone entry until a checkpoint has erased the row.
//
// With replicas (set_keeps_tombstones, set_observer), each change of a key goes to them, and theirs
// come in through apply(). Entries are then objects (object.h), simple ones as before; a change
// made here supersedes what its key shows, so counters add up exactly and no write is lost. A
// removed key stays as a tombstone, in memory, in the journal and as a row, until it is reaped. A
// lone node pays one branch for all this.
//
// Callers work in turns of the loop: any number of finds and changes, then end_turn(), which writes
// the journal; replies of the turn may leave when that returned, or, under SyncPolicy::always, when
// journal().synced_position() has reached what journal().end_position() was.
// Thread: the shard's. Time: Unix ms given by the loop's clock. See ARCHITECTURE.md,
// docs/internals/storage.md and docs/internals/merging.md.
#pragma once

#include <algorithm>
#include <atomic>
#include <boost/unordered/unordered_flat_map.hpp>
#include <cstdint>
#include <expected>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "quorate/object/change.h"
#include "quorate/object/counter.h"
#include "quorate/object/hlc.h"
#include "quorate/object/key.h"
#include "quorate/object/slot_set.h"
#include "quorate/runtime/loop.h"
#include "quorate/runtime/random.h"
#include "quorate/storage/journal/journal.h"
#include "quorate/storage/lmdb/row_store.h"
#include "quorate/storage/store/change_observer.h"
#include "quorate/storage/store/cold_reader.h"
#include "quorate/storage/store/saved_slot.h"
#include "quorate/storage/store/slot_clocks.h"
#include "quorate/storage/store/store_settings.h"
#include "quorate/storage/table/eviction.h"
#include "quorate/storage/table/table.h"
#include "quorate/storage/value/collection.h"
#include "quorate/storage/value/entry.h"
#include "quorate/storage/value/entry_codec.h"

namespace quorate::storage {

class Checkpointer;
class CommitRecords;
class CompressionQueue;
class Compressor;
class ExpiryCycle;
class RemovalMemory;
class Residency;
class SegmentPager;
class PreparedTransaction;
struct DictionarySet;

class ShardStore {
 public:
  struct Parts {  // what it works with; all outlive it
    runtime::Loop& loop;
    runtime::Random& random;
    std::unique_ptr<Journal> journal;
    RowStore& rows;
    ColdReader& cold_reader;
    runtime::Executor& checkpoint_thread;
    const object::ActorTable& actors;  // knows every actor of dots that come in
    // Of all shards together; null: this one has its part of the memory alone.
    std::shared_ptr<std::atomic<uint64_t>> node_bytes = nullptr;
    Compressor* compressor = nullptr;  // null: no value is compressed, or was
  };
  using Shape = StoreShape;

  ShardStore(Parts parts, Shape shape, StoreSettings settings);
  ~ShardStore();
  ShardStore(const ShardStore&) = delete;
  ShardStore& operator=(const ShardStore&) = delete;

  // ---- reading
  // For a batch of keys, in this order, each for all of them. What a change needs of its slot is
  // up to four cache lines more.
  enum class For : uint8_t { look_up, change };
  void prefetch_slot(const object::Key& key, For what) const {
    table_.prefetch_run(key);
    if (what == For::look_up) return;
    table_.prefetch_counts(key);
    clocks_.prefetch(key.slot, replicated_);
  }
  void prefetch_entries(auto&& for_each_key) const { table_.prefetch_entries(for_each_key); }
  // For loops over many keys, called with each index in turn: brings the next few keys to hand.
  template <class KeyOf>
  void prefetch_ahead(size_t i, size_t count, For what, KeyOf&& key_of) const {
    constexpr size_t kGroup = 16;
    if (i % kGroup == 0) prefetch(i, std::min(count, i + kGroup), what, key_of);
  }
  // Those with an index from `begin` to before `end`.
  template <class KeyOf>
  void prefetch(size_t begin, size_t end, For what, KeyOf&& key_of) const {
    if (end - begin < 2) return;  // nothing to overlap with
    for (size_t i = begin; i < end; ++i) prefetch_slot(key_of(i), what);
    prefetch_entries([&](auto&& visit) {
      for (size_t i = begin; i < end; ++i) visit(key_of(i));
    });
  }
  // The resident entry, tombstones and expired ones included, or null.
  Entry* find(const object::Key& key) const { return table_.find(key); }
  // What the key's entry says, a compressed payload expanded. That lasts as long as the entry, but
  // not beyond forget_expanded() or the turn.
  EntryState read(const object::Key& key, const Entry& entry) {
    return entry.compressed() ? expand(key, entry) : entry.state();
  }
  void forget_expanded() {
    if (!expanded_.empty()) expanded_.clear();
  }
  // As those of stored_object.h, also of what is compressed.
  object::Object object_of(const EntryState& state) const;
  uint64_t digest_of(const Entry& entry) const;
  // After find() gave null: whether a row on disk may hold the key, so that load() must come first.
  bool is_cold(const object::Key& key) const { return table_.counts(key.db, key.slot).cold != 0; }
  // Whether a command on the key must wait for load(): it may be on disk, or is on its way; an
  // earlier command that waits for it goes first.
  bool needs_load(const object::Key& key) const;
  // Calls `done` once the key is resident or known to be absent. Loads of a turn leave as one
  // batch, loads of one key share a read. A failed or damaged read leaves the key cold and is
  // reported to `done`.
  void load(const object::Key& key, std::move_only_function<void(runtime::Status)> done);
  // The same before it returns, for a command that cannot wait: the shard does, for the disk.
  runtime::Status load_here(const object::Key& key);
  // Keeps the slot's keys in memory, neither expired nor evicted, until unpin(), for operations
  // that need several at once.
  void pin(uint16_t slot) { ++pins_[slot]; }
  void unpin(uint16_t slot) {
    if (--pins_[slot] == 0) pins_.erase(slot);
  }
  // How a checkpoint gets its turn at a slot that operations pin one after the other: `task` is to
  // run when none has it.
  void take_turns_by(std::function<void(uint16_t slot, runtime::Task task)> take_turn);
  bool pinned(uint16_t slot) const { return !pins_.empty() && pins_.contains(slot); }
  // The same for commands that have changed nothing yet: checkpoints do not wait for them.
  void keep(uint16_t slot) { ++kept_[slot]; }
  void let_go(uint16_t slot) {
    if (--kept_[slot] == 0) kept_.erase(slot);
  }
  bool stays(uint16_t slot) const {
    return pinned(slot) || (!kept_.empty() && kept_.contains(slot));
  }
  // An entry that is in no table, to be destroyed by the caller. A collection is in memory.
  Entry* make_entry(std::string_view name, const EntryState& state) const;
  // What Collection::encode() wrote; empty if it is malformed.
  std::unique_ptr<Collection> unpack(std::string_view encoded) const;
  const CollectionContext& collection_context() const { return collections_; }
  // Whether it is saved in segments and transferred in ranges.
  bool is_large(const Collection& elements) const {
    return elements.tree().memory_bytes() > settings_.large_collection_bytes ||
           elements.has_cold_segments();
  }
  // Marks a use for eviction.
  void touch(const object::Key& key, Entry* entry);
  // Null, as at first, while no other node needs to know of uses.
  void set_use_observer(UseObserver* observer) { use_observer_ = observer; }

  // ---- changing. REQUIRES everywhere: `before` is what find() gives, and !is_cold(key) if that is
  // null.
  struct Value {
    Form form = Form::raw;
    uint64_t expiry_ms = 0;
    std::string_view payload;
  };
  static constexpr Value kNothing{Form::tombstone, 0, {}};
  // Sets the key's whole state. Returns the entry, valid until the next change of the key.
  Entry* put(const object::Key& key, Entry* before, const Value& value);
  // Sets it to the same elements at once. REQUIRES: !replicated(), and each has one version.
  Entry* put_copy(const object::Key& key, Entry* before, const Collection& elements,
                  uint64_t expiry_ms);
  // Gives the collection of one key to another, which shows nothing, and removes the first, without
  // writing each element anew. `before` is what the other key has. Returns null, and changes
  // nothing, if that is not possible. REQUIRES: !replicated().
  Entry* rename(const object::Key& from, Entry* entry, const object::Key& to, Entry* before);
  // Removes a visible key. REQUIRES: before is no tombstone.
  void remove(const object::Key& key, Entry* before);
  Entry* set_expiry(const object::Key& key, Entry* entry, uint64_t expiry_ms);
  // As put() and remove(), but of the versions that the key shows only those are superseded whose
  // dots `seen` covers; the others stay as siblings, on a lone node, too. remove_seen() changes
  // nothing if `seen` covers none; it returns the entry, null if none is left.
  Entry* put_beside(const object::Key& key, Entry* before, const Value& value,
                    const object::CausalContext& seen);
  Entry* remove_seen(const object::Key& key, Entry* before, const object::CausalContext& seen);
  // The same for an element of the key's collection (collection.h), which is made if the key shows
  // nothing. `value` views nothing of the key. With its last element the key is removed; returned
  // is the entry, null if none is left. REQUIRES: the key is no string.
  Entry* put_element(const object::Key& key, Entry* before, std::string_view id,
                     const Value& value);
  Entry* remove_element(const object::Key& key, Entry* before, std::string_view id);
  // Removes the elements whose time has come, if any has and may_expire(): at once from a small
  // collection, from a large one at most once a second. Returns the entry, null if none is left.
  Entry* expire_some(const object::Key& key, Entry* entry) {
    const Collection* const elements = entry->collection();
    const bool due = elements != nullptr && elements->next_look_ms() <= due_ms();
    return due && may_expire(key.slot) ? expire_elements(key, entry) : entry;
  }
  // Why a key is gone that no client has removed, or some fields of a hash.
  enum class Loss : uint8_t { expired, evicted, fields };
  // Calls it from now on when a key is; null: there is no listener.
  void tell_of_losses(std::function<void(const object::Key&, Loss)> hear);
  // Calls it from now on before a change is stored (change_observer.h); null: there is no listener.
  void tell_of_writes(HearWrite hear) { hear_write_ = std::move(hear); }
  // Removes `entry` if its time has come and may_expire(), counting it as expired. True if it did.
  bool expire_if_due(const object::Key& key, Entry* entry);
  // Removes every key of the database, or of some of its slots.
  void flush(uint16_t db, const object::SlotSet* of = nullptr);

  // ---- operations over several shards
  // All changes from here on, until end_part(), are part of the operation: after a crash they are
  // there only if some shard of the process had journaled end_transaction(). REQUIRES: no other
  // command changes the same keys until that was called here.
  void begin_part(uint64_t operation) { part_ = {operation}; }
  // Returns whether anything was changed.
  bool end_part();
  void end_transaction(uint64_t operation) { log_transaction(RecordType::done, operation); }

  // ---- operations over several nodes (storage/store/prepared_transaction.h)
  // Changes are only tried and told to `heard`, until end_prepare() takes them back, in the same
  // turn.
  void begin_prepare(PrepareObserver& heard);
  // Before a key is looked at in a trial.
  void use_in_prepare(const object::Key& key);
  // Until the end of the trial the key is this entry, which has been changed by these dots. Null: a
  // copy of what it is, which must be a collection.
  void lend(const object::Key& key, OwnedEntry entry, const object::CausalContext& dots);
  void end_prepare();
  bool is_preparing() const { return prepared_ != nullptr; }
  // Makes a change that was tried here or on another node. Twice is once.
  runtime::Status apply_prepared(const object::Change& change);
  CommitRecords& commit_records() { return *commit_records_; }

  // ---- replication
  // At most once; null, as at first, while there are no replicas. It outlives the store.
  void set_observer(ChangeObserver* observer);
  // Whether there are replicas that must hear of what was removed. REQUIRES: set before a node with
  // replicas recovers, because its first checkpoint erases what does not matter to a lone node.
  void set_keeps_tombstones(bool on);
  // Every replica has these changes of the slot and will not lose them, and what a replica changed
  // before it had them is here: their tombstones may go, a few thousand keys a turn. `done` is told
  // at last how many of them must stay all the same.
  using Forgotten = std::move_only_function<void(size_t kept)>;
  void forget_removals(uint16_t slot, const object::CausalContext& had_by_all, Forgotten done);
  // Forgets all that is here of the slot, as if it had never been: other nodes hold it.
  void drop_slot(uint16_t slot);
  uint64_t dropped_slots() const { return dropped_slots_; }
  // Whether a row of the slot could not be read, until all is said to be mended().
  bool is_damaged(uint16_t slot) const { return damaged_.contains(slot); }
  // Whether such a slot was dropped since: it is to be brought from elsewhere.
  bool is_lost(uint16_t slot) const {
    const auto at = damaged_.find(slot);
    return at != damaged_.end() && at->second;
  }
  void mended(uint16_t slot) { damaged_.erase(slot); }
  // All such slots, and whether they are lost.
  const auto& damaged() const { return damaged_; }
  // Whether the tombstone must stay.
  bool keeps(uint16_t slot, const Entry& tombstone) const;
  bool replicated() const { return replicated_; }
  // Of which slots keys may be removed here because they expired or to make room; null, as at
  // first: of all. With replicas these are the slots that this node coordinates, so that each
  // removal is one change. Elsewhere what has expired stays, unseen, until its coordinator's change
  // comes, and what memory has no room for is demoted.
  // Only a node that knows how long a key is to live expires it. `may` null: everywhere.
  enum class Removal : uint8_t { evicted, expired };
  void restrict_removals(std::function<bool(uint16_t slot, Removal why)> may);
  bool may_evict(uint16_t slot) const { return !removable_ || removable_(slot, Removal::evicted); }
  bool may_expire(uint16_t slot) const {
    return !keeps_all_ && (!removable_ || removable_(slot, Removal::expired));
  }
  // Adds to the integer that the key or, with an id, its element stands for, or to 0, as an
  // increment of our actor (counter.h). REQUIRES: as for put(), and replicated().
  std::expected<int64_t, object::CounterError> increment(const object::Key& key, Entry* before,
                                                         int64_t amount, std::string_view id = {});
  // Takes in another replica's change; one that was applied before changes nothing. Equal to
  // object::apply(), unless one of the two has lost something (object::unite). Fails, changing
  // nothing, if a delta or state is malformed. REQUIRES: the key is as for put(); its name is
  // shorter than Entry::kKeyBytesMax; all actors are in the table.
  //
  // A flush removes what its context covers and, because that may come later still, the context is
  // kept beside the slot clock. It fails if flush_needs_keys(), unless `all_loaded`: then keys that
  // are still not in memory cannot be read, and are passed by. What keys saw ahead of the slot
  // clock outlives every flush, the own ones included: versions that they superseded may still
  // come. Hence such keys stay in memory until the clock says it.
  runtime::Status apply(const object::Change& change, bool all_loaded = false);
  void add_listener(MergeListener& listener) { merge_listeners_.push_back(&listener); }
  void remove_listener(MergeListener& listener) { std::erase(merge_listeners_, &listener); }
  // Whether a key of the slot has seen a change that the slot's clock does not cover.
  bool keys_see_ahead(uint16_t slot);
  // Whether keys of the flush's (slot, db) are not in memory and not all of them go. REQUIRES:
  // object::is_flush(change.kind).
  bool flush_needs_keys(const object::Change& change) const;
  // What all flushes of (slot, db) cover, the own ones included, for a replica that missed them: a
  // change of kind `flushes`, which views `scratch`. Nothing if there was none. Kept as long as
  // there are replicas, because absence of a key does not say that it was flushed.
  std::optional<object::Change> flushes_of(uint16_t slot, uint16_t db, std::string& scratch) const;
  bool flushes_cover(uint16_t slot, uint16_t db, object::Dot dot) const;
  // Everything a replica needs to have this key as we do, whatever it missed: a change of kind
  // `state` or `whole`, which views `scratch`; nothing for an absent key. REQUIRES: the key is as
  // for put().
  //
  // Its context is all that this key saw here, filled in with the slot clock. Its dots, which the
  // receiver's slot clock will cover, are those of the versions shown and the entry's own; no
  // others, although the context covers more, because a clock may cover a dot only when all that
  // the dot's change did is done. For these dots it is: the change added a version, which is here,
  // and removed what it superseded, which this context covers since it was applied here (or came in
  // a state of which the same is true). Of the context's other dots some are of other keys, whose
  // changes the receiver still needs. A dot of this key that it still lacks will come again, and
  // then change nothing. It must be merged even where its dots are covered, because a version that
  // was superseded by a change in between may still be shown there: a:1 is here, a:3 replaced a:2,
  // a:2 was lost.
  // A key that is absent there, though the clock covers the state's dots, was flushed or reaped; it
  // does not come back. Unless the receiver knows of just the same changes: then it has lost it.
  //
  // For a replica that takes ranges, a large collection is only announced (RangeState). So is a key
  // with versions that the slot clock does not cover yet; other replicas get it without those that
  // it has from an unfinished transfer.
  enum class Ranges : uint8_t { no, yes };
  std::optional<object::Change> state_of(const object::Key& key, std::string& scratch,
                                         Ranges ranges = Ranges::no) const;
  // Whether state_of() would announce it.
  bool needs_ranges(uint16_t slot, const Entry& entry) const;
  // All that the key has seen, filled in with the slot clock. REQUIRES: as for put().
  object::CausalContext seen_by(const object::Key& key) const;
  // A stretch of keys by their hashes.
  struct Portion {
    std::optional<uint64_t> end;       // where the next one begins; nothing: this was the last
    std::vector<uint64_t> unreadable;  // hashes of rows that may hold keys of it
  };
  using PortionLoaded = std::move_only_function<void(runtime::Result<Portion>)>;
  // Loads what is cold of the keys of (slot, db) with hash >= from, up to a few hundred KiB. While
  // `done` runs, at once if nothing is cold, every key from `from` to the portion's end is in
  // memory, but for those of unreadable rows.
  void load_portion(uint16_t slot, uint16_t db, uint64_t from, PortionLoaded done);
  // From now on the slot's clock covers these dots. REQUIRES: all that their changes did is done
  // here (docs/internals/cluster.md says when that is known). Fails if they say that dots of this
  // process were issued which it does not know of.
  runtime::Status adopt_clock(uint16_t slot, const object::CausalContext& dots);

  // ---- recovery, before the first turn
  // What a checkpoint had saved of a slot; its keys are cold. Fails if it speaks of a database
  // beyond ours.
  runtime::Status restore_slot(const SavedSlot& saved);
  // Whether the slot's clock covers the record of a change.
  bool has(const Record& record) const;
  // Applies a record of the journal, unless it has it and the record is not late. REQUIRES: the row
  // that row_to_replay() asks for was given to load_to_replay(), if there is one.
  runtime::Status replay(const Record& record);
  // Nothing if the record itself says enough of what was there before.
  std::optional<RowKey> row_to_replay(const Record& record) const;
  runtime::Status load_to_replay(const ColdResult& row);
  // After the last record: the beginnings of each (slot, db) of whose rows those are to be given to
  // load_ahead() that say what the slot's clock does not.
  std::vector<RowKey> contexts_on_disk();
  runtime::Status load_ahead(const RowStore::Row& row);

  // ---- turns and background work
  runtime::Status end_turn();
  void start_background();  // expiry, warming, checkpoint triggers; after recovery
  // Takes a checkpoint of everything changed so far; `done` is called when it is committed. Calls
  // that come while one is under way share the next; without `done` the one under way will do.
  void checkpoint(std::function<void()> done);
  // Calls `done` once the journal is synced up to `position`, asking for a sync if need be.
  void when_synced(uint64_t position, std::function<void()> done);
  // Called each time the journal's synced position has advanced.
  void on_synced(std::function<void()> callback) { on_synced_ = std::move(callback); }
  bool checkpoint_running() const;
  bool checkpoint_failing() const;  // the one under way is being retried
  // Checkpoints or compression are behind: clients should not write until this is false again.
  bool backlogged() const;
  // Writes must be refused with this reason; empty when they are welcome.
  const std::string& write_refusal() const;
  // Over the memory limit with nothing that may be given up: commands that need memory are refused.
  bool out_of_memory() const;

  // ---- looking around
  // Keys a client can see, expired but not yet removed ones included.
  uint64_t keys(uint16_t db) const { return key_counts_[db]; }
  uint64_t created_keys() const { return created_keys_; }  // since the start, by any node
  uint64_t volatile_keys(uint16_t db) const { return volatile_counts_[db]; }
  // Whether anything of the slot is here, tombstones included.
  bool has_keys(uint16_t slot) const { return count_keys(slot) != 0; }
  uint64_t count_keys(uint16_t slot) const;
  // Whether some element in memory has, or had, an expiry.
  bool elements_expire() const { return elements_expire_; }
  const Table& table() const { return table_; }
  Journal& journal() { return *journal_; }
  const Journal& journal() const { return *journal_; }
  const SlotClocks& clocks() const { return clocks_; }
  const Shape& shape() const { return shape_; }
  StoreSettings& settings() { return settings_; }
  const StoreStatistics& statistics() const { return statistics_; }
  CompressionStatistics compression_statistics() const;
  // Counts keys that come and go anew.
  void reset_statistics() {
    statistics_.expired_keys = statistics_.evicted_keys = 0;
    statistics_.demoted_keys = statistics_.loaded_keys = 0;
    statistics_.segments_released = statistics_.segments_loaded = 0;
    statistics_.segments_waited_for = 0;
  }
  // How many there were in this life, of keys and elements. Thread: any.
  uint64_t changes() const { return changes_.load(std::memory_order_relaxed); }
  uint64_t dirty_bytes() const { return dirty_bytes_; }
  uint64_t memory_bytes() const;
  // 0: unlimited. The shard's part, and what others leave of theirs: a database other than 0 is one
  // slot, so that one shard may have nearly everything.
  uint64_t memory_bytes_max() const;
  uint64_t now_ms() const { return loop_.clock().wall_ms(); }
  // While the changes of another server are repeated no key or field expires, and none is evicted:
  // its own removals are among them, and what comes before these still needs the key.
  void keep_all(bool on) { keeps_all_ = on; }
  bool keeps_all() const { return keeps_all_; }
  // Meanwhile clients may read: what is due stays, but is not shown to them.
  void hide_due(bool on) { hides_due_ = on; }
  // What expires at this time or before it is gone.
  uint64_t due_ms() const { return keeps_all_ && !hides_due_ ? 0 : now_ms(); }
  uint64_t cold_rows() const { return cold_rows_; }
  ColdReader& cold_reader() { return cold_reader_; }

 private:
  friend class Checkpointer;
  friend class CompressionQueue;
  friend class DigestScan;
  friend class ExpiryCycle;
  friend class PortionLoad;
  friend class RangeMerge;
  friend class RemovalMemory;
  friend class Residency;
  friend class SegmentPager;
  friend class PreparedTransaction;

  struct Spot;
  Spot spot(const object::Key& key, Entry* entry, std::string_view element) const;
  Entry* expire_elements(const object::Key& key, Entry* entry);
  std::optional<Entry*> clear_for(const Spot& at);
  Entry* remove_shadows(const object::Key& key, Entry* entry);
  void note_element_expiry(SlotCounts& slot, const Collection& elements);

  object::Key key_of(const Record& record) const;
  SlotCounts& counts(const object::Key& key) { return table_.counts(key.db, key.slot); }
  EntryState next_state(const object::Key& key, const Entry* before, const Value& value);
  Before before_of(const object::Key& key, const Entry* before) const;
  void log(RecordType type, Before before, const object::Key& key, const EntryState& state,
           std::string_view context = {}, std::string_view element = {});
  void log_transaction(RecordType type, uint64_t operation);
  // That the slot's clock covers the dots from here on.
  void log_clock(uint16_t slot, const object::CausalContext& dots);
  void log_dots(uint16_t slot, object::Dot first);
  Entry* stand_in(const object::Key& key, const Record& record);
  Entry* exchange(const object::Key& key, Entry* before, Entry* after);
  Entry* restate(const object::Key& key, Entry* entry, const EntryState& state);
  EntryState expand(const object::Key& key, const Entry& entry);
  object::Object object_of(const std::optional<EntryState>& state) const;
  object::Object object_of(const Entry* entry) const;
  void note_stored(const object::Key& key, Entry* entry);
  void note_flush(uint16_t db);
  void pack(const object::Key& key, Entry* entry, std::string_view encoded);
  Entry* store(const object::Key& key, Entry* before, const EntryState& state);
  Entry* store(Spot& at, const EntryState& state);
  Entry* store_element(Spot& at, const EntryState& state);
  template <class Change>
  void resize(const object::Key& key, Entry* entry, Change&& change);
  void count_change(const object::Key& key, Entry* before, bool visible, uint64_t expiry_ms);
  void drop(const object::Key& key, Entry* before, const EntryState& state);
  void flush_at_once(const object::Key& place, const EntryState& state);
  void flush_slot(uint16_t db, uint16_t slot);
  void drop_all(uint16_t slot, uint64_t issued);
  object::Change described(const Spot& at, const EntryState& state) const;
  Entry* change_simply(Spot& at, const EntryState& state);
  template <class Write>
  Entry* change_object(Spot& at, Write&& write);
  Entry* commit_delta(Spot& at, const object::Object& object, const object::Delta& delta,
                      object::Hlc hlc);
  Entry* write(Spot at, const Value& value);
  Entry* replace_collection(Spot& at, const Value& value);
  Entry* set_expiry_replicated(const object::Key& key, Entry* entry, uint64_t expiry_ms);
  void note_context(const object::Key& key, const EntryState& state);
  bool is_ahead(uint16_t slot, const EntryState& state) const;
  bool keys_see_ahead(uint16_t slot, uint16_t db);
  bool sees_ahead(uint16_t slot, uint16_t db, const EntryState& state);
  EntryState state_at(const Spot& at, const object::Object& object, object::Dot dot,
                      object::Hlc hlc, std::string& scratch);
  void log_state(const Spot& at, const EntryState& state, const object::CausalContext& dots);
  void tell_flush(uint16_t db, uint16_t slot, const EntryState& state);
  bool is_later(object::Dot dot, object::Hlc hlc, const EntryState& than) const;
  bool replaces(const object::Change& change, const Spot& at) const;
  bool misses(const RowKey& row);
  runtime::Status apply_to_key(const object::Change& change);
  runtime::Status apply_merging(Spot at, const object::Change& change);
  void apply_to_element(Spot& at, const object::Delta& delta, const object::Change& change);
  bool merges_in_place(const Entry* entry) const;
  void merge_range(const object::Key& key, const object::RangeState& state, object::Dot dot,
                   object::Hlc hlc, std::string_view encoded = {});
  bool has_seen(const object::Key& key, const Collection* elements, object::Dot dot) const;
  Entry* remember_superseded(const Spot& at, Entry* entry, const object::CausalContext& dots);
  void tell_of_drop(const object::Key& key) const;
  bool covers_slot(const object::CausalContext& context, uint16_t slot, uint16_t db) const;
  bool store_joined(const object::Key& key, Entry* entry, const object::Object& full,
                    object::Dot dot, object::Hlc hlc);
  bool has_lost_some(const object::Key& key, const Entry* entry, const object::Object& whole) const;
  runtime::Status unite(Spot& at, const object::Delta& whole, const object::Change& change);
  void join(const object::Key& key, Entry* before, const object::Object& full, object::Dot dot,
            object::Hlc hlc);
  runtime::Status apply_flush(const object::Change& change, bool all_loaded);
  void flush_each(const object::Key& place, const object::CausalContext& context, object::Hlc hlc);
  struct SeenByKey;
  std::vector<SeenByKey> contexts_of(uint16_t db, uint16_t slot);
  void keep_contexts(uint16_t db, uint16_t slot, const std::vector<SeenByKey>& contexts,
                     object::Hlc hlc);
  void note_flushed(uint16_t db, uint16_t slot, const object::CausalContext& context);
  runtime::Status replay_merged(const Record& record);
  void store_replayed(const object::Key& key, Entry* before, const Record& record);
  object::CausalContext flushed_context(uint16_t slot, uint16_t db);
  bool flushes_to_save(uint16_t slot, uint16_t db) const;
  bool flushed_ahead(uint16_t slot, uint16_t db) const;
  object::SlotClock clock_for(uint16_t slot, uint16_t db) const;
  object::Object with_state(const object::Key& key, object::Object record,
                            const object::Delta& full) const;
  object::Object with_change(const Spot& at, const object::Delta& delta) const;
  void note_damaged_row(uint16_t slot);
  void mark_dirty(SlotCounts& counts, Entry* entry);
  void unmark_dirty(SlotCounts& counts, Entry* entry);
  void count_expiry(const object::Key& key, SlotCounts& counts, uint64_t before_ms,
                    uint64_t after_ms);
  void note_expiry(SlotCounts& slot, uint64_t expiry_ms);
  void free_some_removed();
  void tell_memory();
  void synced();
  void journal_failed();
  uint64_t checkpoint_dirty_bytes() const;  // a checkpoint is due at this much dirty data
  uint64_t checkpoint_batch_bytes() const;
  uint64_t checkpoint_journal_bytes() const;  // … and at this much journal since the last one

  Shape shape_;
  StoreSettings settings_;
  runtime::Loop& loop_;
  runtime::Random& random_;
  std::unique_ptr<Journal> journal_;
  RowStore& rows_;
  ColdReader& cold_reader_;
  runtime::Executor& background_;
  const std::shared_ptr<std::atomic<uint64_t>> node_bytes_;
  uint64_t told_bytes_ = 0;  // ours of them
  Table table_;
  SlotClocks clocks_;
  const object::ActorTable& actors_;
  const std::unique_ptr<SegmentPager> pager_;
  const CollectionContext collections_;
  object::HlcClock hlc_;
  bool keeps_all_ = false, hides_due_ = false;
  bool replicated_ = false;  // there is an observer, or tombstones are kept
  bool keeps_tombstones_ = false;
  ChangeObserver* observer_ = nullptr;
  UseObserver* use_observer_ = nullptr;
  std::function<bool(uint16_t, Removal)> removable_;
  // What flushes of a (slot, db) cover: while there are replicas, and until the slot clock says it.
  struct Flushes {
    object::CausalContext context;
    bool ahead = false;  // the clock did not say all of it when last looked at
    bool saved = false;  // in a checkpoint's batch
  };
  boost::unordered_flat_map<std::pair<uint16_t, uint16_t>, Flushes> flushed_;
  // What keys of a (slot, db) saw beyond the slot clock, when last looked at. They are in memory …
  boost::unordered_flat_map<std::pair<uint16_t, uint16_t>, ScatteredDots> seen_ahead_;
  std::vector<RowKey> contexts_on_disk_;  // … but for those, until recovery has read them
  struct Part {
    uint64_t operation = 0;  // 0: none is under way
    bool marked = false;     // in the turn's batch
    bool changed = false;
  };
  Part part_;
  std::unique_ptr<PreparedTransaction> prepared_;  // while there is one
  ChangeObserver* observer_before_trial_ = nullptr;
  std::string scratch_, change_payload_;
  std::vector<object::Dot> superseded_;
  std::vector<uint64_t> key_counts_, volatile_counts_;
  std::atomic<uint64_t> changes_{0};  // which only this shard's thread writes
  uint64_t created_keys_ = 0;
  uint64_t dirty_bytes_ = 0;
  uint64_t cold_rows_ = 0;
  uint64_t disk_bytes_used_ = 0;  // the whole node's, as of the last commit of a checkpoint here
  uint64_t commits_ = 0;          // of the row store by this shard
  uint64_t dropped_slots_ = 0;
  boost::unordered_flat_map<uint16_t, bool> damaged_;  // slots, and is_lost()
  uint64_t flushes_ = 0;  // and commits that erased what they left: rows read before are old
  boost::unordered_flat_map<uint16_t, unsigned> pins_, kept_;
  StoreStatistics statistics_;
  std::function<void(uint16_t, runtime::Task)> take_turn_;
  std::function<void(const object::Key&, Loss)> hear_loss_;  // may be null
  HearWrite hear_write_;
  std::vector<MergeListener*> merge_listeners_;
  bool journal_failed_ = false;  // a sync has failed: only a checkpoint makes what it holds durable
  std::function<void()> on_synced_;
  std::vector<std::pair<uint64_t, std::function<void()>>> sync_waiters_;
  bool elements_expire_ = false;
  uint64_t soonest_expiry_ms_ = UINT64_MAX;  // that was set while the expiry cycle walks a slot
  bool freeing_ = false;                     // what a flush has detached, in slices
  Compressor* const compressor_;
  std::shared_ptr<const DictionarySet> dictionaries_;  // with all that entries and rows here need
  std::map<const Entry*, std::string> expanded_;       // by read()
  std::unique_ptr<CompressionQueue> compression_;      // null without a compressor
  std::unique_ptr<CommitRecords> commit_records_;
  std::unique_ptr<Checkpointer> checkpointer_;
  std::unique_ptr<Residency> residency_;
  std::unique_ptr<ExpiryCycle> expiry_cycle_;
  std::unique_ptr<RemovalMemory> removals_;
};

}  // namespace quorate::storage
