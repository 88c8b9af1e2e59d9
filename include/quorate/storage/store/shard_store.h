// ShardStore holds all data of one shard. It reads keys and makes ordinary local changes itself,
// and owns the classes that do the store's other jobs, such as merger() and flusher().
//
// It joins the table (keys in memory), the journal (the write-ahead log), the row store (keys on
// disk) and the slot clocks (version vectors). Their invariants are:
// - Every change has a dot and a journal record before it becomes visible.
// - A dirty entry stays in memory until a checkpoint has committed it.
// - A key that is not in the table is absent, unless its slot has cold rows.
//
// put() creates or overwrites an entry, which is dirty until a checkpoint has written its row.
// Under memory pressure a clean entry is demoted, and the key is cold until a command load()s it.
// A removed key that still has a row stays as a tombstone until a checkpoint has erased the row.
//
// In a replicated store, each local change is published on the change feed, and the changes of
// other replicas arrive through merger(). Entries are then CRDTs (object.h), although simple ones
// keep their compact form. A local change supersedes the visible versions of its key, so counters
// add up exactly and no write is lost. A tombstone stays in memory, in the journal and on disk
// until it is reaped. A lone node pays one branch for all this.
//
// Callers read and change any number of keys in a turn of the loop, and then call end_turn(), which
// writes the journal. The turn's replies may be sent once that has returned or, under
// SyncPolicy::always, once journal().synced_position() has reached the turn's end_position().
// Thread: the shard's. Times are Unix ms from the loop's clock. See ARCHITECTURE.md,
// docs/internals/storage.md and docs/internals/merging.md.
#pragma once

#include <algorithm>
#include <cstdint>
#include <expected>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "quorate/object/change.h"
#include "quorate/object/counter.h"
#include "quorate/object/key.h"
#include "quorate/runtime/loop.h"
#include "quorate/runtime/random.h"
#include "quorate/storage/journal/journal.h"
#include "quorate/storage/lmdb/row_store.h"
#include "quorate/storage/store/change_log.h"
#include "quorate/storage/store/checkpoints/damaged_slots.h"
#include "quorate/storage/store/memory/cold_reader.h"
#include "quorate/storage/store/removal/removal_policy.h"
#include "quorate/storage/store/removal/tombstone_reaper.h"
#include "quorate/storage/store/slot_contexts.h"
#include "quorate/storage/store/slot_pins.h"
#include "quorate/storage/store/store_core.h"
#include "quorate/storage/store/store_feed.h"
#include "quorate/storage/store/store_settings.h"
#include "quorate/storage/store/sync_waiters.h"
#include "quorate/storage/store/writes/collection_writer.h"
#include "quorate/storage/store/writes/flusher.h"
#include "quorate/storage/store/writes/merger.h"
#include "quorate/storage/store/writes/object_writer.h"
#include "quorate/storage/store/writes/preparer.h"
#include "quorate/storage/table/eviction.h"

namespace quorate::storage {

class Checkpointer;
class CommitRecords;
class Compressor;
class ContextPruner;
class DiskEvictor;
class ElectionStore;
class KeyPools;
class MemoryShares;
class ExpiryCycle;
class MemoryWaiters;
class Residency;
class Scrubber;

class ShardStore {
 public:
  // What the store works with. Everything that it does not own must outlive it.
  struct Parts {
    runtime::Loop& loop;
    runtime::Random& random;
    std::unique_ptr<Journal> journal;
    RowStore& rows;
    ColdReader& cold_reader;
    runtime::Executor& checkpoint_thread;
    const object::ActorTable& actors;  // has the actor of every dot that arrives
    // It is common to all shards. If it is null, the shard keeps to an even part of the limit.
    std::shared_ptr<MemoryShares> memory_shares = nullptr;
    Compressor* compressor = nullptr;  // may be null if no value is or was ever compressed
  };
  // The classes that work in the background. Their headers are private to src/storage.
  struct Workers {
    std::unique_ptr<SegmentPager> pager;
    std::unique_ptr<CompressionQueue> compression;  // null without a compressor
    std::unique_ptr<ContextPruner> context_pruner;
    std::unique_ptr<Checkpointer> checkpointer;
    std::unique_ptr<Residency> residency;
    std::unique_ptr<DiskEvictor> disk_evictor;
    std::unique_ptr<ExpiryCycle> expiry_cycle;
    std::unique_ptr<MemoryWaiters> memory_waiters;
    std::unique_ptr<Scrubber> scrubber;
  };
  using Shape = StoreShape;

  ShardStore(Parts parts, Shape shape, StoreSettings settings);
  ~ShardStore();
  ShardStore(const ShardStore&) = delete;
  ShardStore& operator=(const ShardStore&) = delete;

  // ---- the parts of the store; their headers state their contracts
  StoreCore& core() { return core_; }
  const StoreCore& core() const { return core_; }
  ChangeLog& log() { return log_; }
  const ChangeLog& log() const { return log_; }
  SyncWaiters& syncs() { return syncs_; }
  SlotPins& pins() { return pins_; }
  DamagedSlots& damage() { return damage_; }
  const DamagedSlots& damage() const { return damage_; }
  RemovalPolicy& removals() { return removals_; }
  SlotContexts& contexts() { return contexts_; }
  const SlotContexts& contexts() const { return contexts_; }
  Merger& merger() { return merger_; }
  const Merger& merger() const { return merger_; }
  Flusher& flusher() { return flusher_; }
  Preparer& preparer() { return preparer_; }
  ObjectWriter& objects() { return objects_; }
  CollectionWriter& collections() { return collections_; }
  TombstoneReaper& tombstones() { return tombstones_; }
  const TombstoneReaper& tombstones() const { return tombstones_; }
  CommitRecords& commit_records() { return *commit_records_; }
  ElectionStore& elections() const { return *elections_; }
  KeyPools& pools() const { return *pools_; }
  const Workers& workers() const { return workers_; }
  Journal& journal() const { return log_.journal(); }
  ColdReader& cold_reader() { return cold_reader_; }

  // ---- reading
  // To overlap the cache misses of a batch, call prefetch_slot() for all its keys, and then
  // prefetch_entries(). A change needs up to four more cache lines of its slot than a look-up.
  enum class For : uint8_t { look_up, change };
  void prefetch_slot(const object::Key& key, For what) const {
    table().prefetch_run(key);
    if (what == For::look_up) return;
    table().prefetch_counts(key);
    clocks().prefetch(key.slot, replicated());
  }
  void prefetch_entries(auto&& for_each_key) const { table().prefetch_entries(for_each_key); }
  // Does both for the keys with an index in [begin, end).
  template <class KeyOf>
  void prefetch(size_t begin, size_t end, For what, KeyOf&& key_of) const {
    if (end - begin < 2) return;  // there is nothing to overlap with
    for (size_t i = begin; i < end; ++i) prefetch_slot(key_of(i), what);
    prefetch_entries([&](auto&& visit) {
      for (size_t i = begin; i < end; ++i) visit(key_of(i));
    });
  }
  // A loop over many keys calls this with each index, to prefetch the next few keys.
  template <class KeyOf>
  void prefetch_ahead(size_t i, size_t count, For what, KeyOf&& key_of) const {
    constexpr size_t kGroup = 16;
    if (i % kGroup == 0) prefetch(i, std::min(count, i + kGroup), what, key_of);
  }
  // Returns the resident entry, which may be a tombstone or expired, or null.
  Entry* find(const object::Key& key) const { return core_.find(key); }
  // See ValueReader.
  EntryState read(const object::Key& key, const Entry& entry) {
    return core_.values().read(key, entry);
  }
  uint64_t digest_of(const Entry& entry) const { return core_.values().digest_of(entry); }
  // Whether a command must load() the key first. That is so if the key may be on disk, and also if
  // it is being loaded for an earlier command, which must run first.
  bool needs_load(const object::Key& key) const;
  // Calls `done` once the key is resident or known to be absent. The loads of a turn form one
  // batch, and loads of the same key share a read. After a failed or damaged read the key stays
  // cold, and `done` receives the error.
  void load(const object::Key& key, std::move_only_function<void(runtime::Status)> done);
  // Loads the key synchronously, for a command that cannot be suspended. This blocks the shard.
  runtime::Status load_blocking(const object::Key& key);
  // Records an access for the eviction policy.
  void touch(const object::Key& key, Entry* entry);
  // The observer is null, as it is at first, while no other node needs to know of accesses.
  void set_use_observer(UseObserver* observer) { use_observer_ = observer; }

  // ---- changing. REQUIRES: `before` or `entry` is what find() returns, and the key is not cold.
  // A returned entry is valid until the next change of the key, and is null if none is left.
  using Value = NewValue;
  Entry* put(const object::Key& key, Entry* before, const Value& value);
  // REQUIRES: `before` is no tombstone.
  void remove(const object::Key& key, Entry* before);
  Entry* set_expiry(const object::Key& key, Entry* entry, uint64_t expiry_ms,
                    object::MayConflict may_conflict = object::MayConflict::no);
  // These change one element of the key's collection (collection.h). The collection is created if
  // the key is not visible, and the key is removed with its last element. REQUIRES: the key is no
  // string, and `value` does not view its memory.
  Entry* put_element(const object::Key& key, Entry* before, std::string_view id,
                     const Value& value);
  Entry* remove_element(const object::Key& key, Entry* before, std::string_view id,
                        object::MayConflict may_conflict = object::MayConflict::no);
  // Adds to the integer of the key or, with an id, of its element, as an increment of this node's
  // actor in a counter CRDT (counter.h). An absent value counts as 0. REQUIRES: replicated().
  std::expected<int64_t, object::CounterError> increment(
      const object::Key& key, Entry* before, int64_t amount, std::string_view id = {},
      object::MayConflict may_conflict = object::MayConflict::no);
  // The same for object::increment_to(). Returns false if the value is no decimal number.
  bool increment_to(const object::Key& key, Entry* before, const object::Decimal& sum,
                    std::string_view id);
  // Supersedes the visible versions of the target by `value`, which may be kNoValue. Unlike the
  // methods above, it does not check the rest of a collection; it is for the parts of the store.
  Entry* write(WriteTarget at, const Value& value);
  // Removes the key, and returns true, if it has expired and removals() allows it.
  bool expire_if_due(const object::Key& key, Entry* entry,
                     Removal why = Removal::expired_unless_prolonged);
  // The same for its elements. A large collection is checked at most once a second.
  Entry* expire_some(const object::Key& key, Entry* entry) {
    const Collection* const elements = entry->collection();
    const bool due = elements != nullptr && elements->next_expiry_scan_ms() <= due_ms();
    return due && removals_.may_expire(key.slot) ? collections_.expire_elements(key, entry) : entry;
  }

  // ---- the change feed (store_feed.h) and replication
  // REQUIRES: the subscriber unsubscribes before it is destroyed, or outlives the last change.
  void subscribe(StoreEvent event, StoreSubscriber& subscriber);
  void unsubscribe(StoreEvent event, StoreSubscriber& subscriber);
  // Sets whether there are replicas that must learn of removals. REQUIRES: a node with replicas
  // sets this before recovery, because its first checkpoint would erase the tombstones.
  void set_keeps_tombstones(bool on);
  // Whether tombstones are kept or StoreEvent::local_change has a subscriber.
  bool replicated() const { return core_.replicated(); }

  // ---- turns and background work
  runtime::Status end_turn();
  // Starts expiry, warming, compression and scrubbing. REQUIRES: recovery has finished.
  void start_background();
  // Takes a checkpoint of all changes so far, and calls `done` when it has committed. Calls during
  // a checkpoint share the next one. If `done` is null, the running checkpoint is enough.
  void checkpoint(std::function<void()> done);
  struct CheckpointState {
    bool is_running = false;
    bool is_failing = false;    // The running checkpoint has failed, and is being retried.
    uint64_t replay_bytes = 0;  // an estimate of the journal that a start would replay now
  };
  CheckpointState checkpoint_state() const;
  // Whether checkpoints, eviction or compression are so far behind that writers should wait
  // (backpressure).
  bool backlogged() const;
  // The reason for which writes must be refused, or an empty string.
  const std::string& write_refusal() const;

  // ---- state and statistics; core().counters() has more
  uint64_t keys(uint16_t db) const { return core_.counters().keys(db); }
  // Whether any key was ever written, even if it has been removed since.
  bool was_written() const;
  uint64_t cold_rows() const { return core_.counters().cold_rows(); }
  const Table& table() const { return core_.table(); }
  const SlotClocks& clocks() const { return core_.clocks(); }
  const Shape& shape() const { return core_.shape(); }
  StoreSettings& settings() { return core_.settings(); }
  const StoreStatistics& statistics() const { return core_.statistics(); }
  CompressionStatistics compression_statistics() const;
  // Resets the counts of keys and segments that were removed, demoted or loaded.
  void reset_statistics();
  uint64_t memory_bytes() const;
  // The shard's current part of the limit, which all its pools share, or 0 for no limit.
  uint64_t memory_bytes_max() const;
  MemoryShares* memory_shares() const { return memory_shares_.get(); }
  uint64_t now_ms() const { return core_.now_ms(); }
  // A key or element counts as expired if its expiry is at or before this time.
  uint64_t due_ms() const { return removals_.shows_expired() ? 0 : trusted_now_ms(); }
  // The current time, or 0 while the clock is unconfirmed, so that no key counts as expired.
  uint64_t trusted_now_ms() const { return removals_.trusts(core_.loop().clock()) ? now_ms() : 0; }

 private:
  Entry* write_simple(WriteTarget& at, const EntryState& state);
  std::optional<Entry*> remove_leftovers(const WriteTarget& at);

  // The parts are members rather than pointers, so that reads and writes reach them at no cost.
  ChangeLog log_;
  StoreCore core_;
  RemovalPolicy removals_;
  UseObserver* use_observer_ = nullptr;
  ColdReader& cold_reader_;
  runtime::Executor& background_;
  const std::shared_ptr<MemoryShares> memory_shares_;
  SyncWaiters syncs_;
  SlotPins pins_;
  DamagedSlots damage_;
  SlotContexts contexts_;
  Merger merger_;
  Flusher flusher_;
  Preparer preparer_;
  ObjectWriter objects_;
  CollectionWriter collections_;
  TombstoneReaper tombstones_;
  std::unique_ptr<CommitRecords> commit_records_;
  std::unique_ptr<ElectionStore> elections_;
  std::unique_ptr<KeyPools> pools_;
  Workers workers_;
};

}  // namespace quorate::storage
