// CompressionQueue decides which values of a shard are compressed, and when.
//
//     written or loaded ──> fresh ── not used since ──> Compressor ──> entry and row replaced
//                             │ used                        ^                │ read often
//                             └───────> in use ── no more ──┘                │
//                                         ^──────────────────────────────────┘
//
// A value waits in one of the two queues for one to two delays, except that fresh values do not
// wait when memory is short, and no values do during a catch-up. A small collection is packed
// first, and a very small one is made terse instead of being compressed. Under `value-compression
// auto`, only collections are queued, and nothing is compressed, until memory is short. A value
// whose key may no longer use its dictionary is queued like a fresh one, whatever the settings are.
//
// Invariant: an entry that is marked as queued is in a queue. The queues hold row keys instead of
// entries, so they need no notice when a key is removed. Thread: the shard's. See
// docs/internals/compression.md.
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "quorate/storage/compression/compressor.h"
#include "quorate/storage/store/shard_store.h"
#include "quorate/storage/store/table_scan.h"

#include "storage/compression/auto_compression.h"
#include "storage/compression/foreign_dictionaries.h"

namespace quorate::storage {

class CompressionQueue {
 public:
  CompressionQueue(ShardStore& store, Compressor& compressor);

  // REQUIRES: recovery has finished.
  void start();
  // Notes that the entry has a new value.
  void note_stored(const object::Key& key, Entry* entry);
  // Notes that the key's value was expanded for a command.
  void note_expanded(const object::Key& key);
  // Notes that a state of this size was copied from another replica.
  void note_copied(size_t bytes);
  void note_flushed(uint16_t db);
  // See the functions of the same names in StoreCompression.
  void set_key_patterns(KeyPatterns patterns);
  void set_saves_dictionary_keys(bool on) { compressor_.dictionaries().set_saves_keys(on); }
  size_t reported_bytes(const Entry& entry) const;
  void end_turn();
  // Whether clients should not write until the compressor has made progress.
  bool pauses_writers() const { return throttle_.pauses_writers(); }
  // The same for a catch-up.
  bool pauses_copies() const { return copy_throttle_.pauses_copies(); }

  size_t size() const { return fresh_.places.size() + in_use_.places.size() + with_compressor_; }
  size_t memory_bytes() const { return size() * sizeof(RowKey); }
  CompressionStatistics statistics() const;

 private:
  struct Queue {
    std::deque<RowKey> places;
    size_t due = 0, due_next = 0;  // how many of the first are due now, and after the next tick
    RowKey take();
    void tick();
  };

  uint64_t node_bytes() const;
  uint64_t node_bytes_max() const;
  bool should_compress();
  void send_due();
  void throttle_writers();
  bool is_candidate(const Entry& entry) const;
  bool has_compressible_size(size_t string_bytes) const;
  bool is_hurried() const;
  bool may_replace(uint16_t slot, const Entry& entry) const;
  void add(Queue& queue, const RowKey& place, Entry* entry);
  void send_some();
  void take(const RowKey& place, Entry* entry, CompressionBatch& batch);
  Entry* pack(const RowKey& place, Entry* entry);
  std::optional<EntryState> value_of(const Entry& entry);
  void replace_all(const CompressionBatch& batch);
  void replace(const CompressionBatch& batch, const CompressionBatch::Value& value);
  void keep_expanded(const RowKey& place);
  void scan_stored();
  void list_used(std::function<void(std::vector<Dictionary::Id>)> done);
  void sweep_after_releases();

  ShardStore& store_;
  StoreCore& core_;
  Compressor& compressor_;
  Queue fresh_, in_use_;
  std::unique_ptr<runtime::Timer> timer_;  // runs while a queue is not empty
  uint64_t timer_ms_ = 0;
  bool started_ = false;
  bool compressing_ = false;  // as of the last turn
  MemoryPressure pressure_;
  KeyTurnover turnover_;
  AttemptBackoff backoff_;
  ForeignDictionaries foreign_;
  uint64_t released_dictionaries_ = 0;  // as of the last turn
  std::unique_ptr<runtime::Timer> sweep_timer_, list_timer_;
  WriteThrottle throttle_;
  CopyThrottle copy_throttle_;
  std::unique_ptr<runtime::Timer> pause_timer_;  // while writers are paused
  unsigned batches_ = 0;                         // batches that the compressor has
  size_t with_compressor_ = 0;                   // values in those batches
  unsigned expansions_ = 0;
  std::vector<RowKey> read_often_;                          // in this turn
  std::vector<uint16_t> flushed_;                           // databases, in this turn
  std::string packed_, terse_, expanded_, value_, joined_;  // scratch
  // The scan for values that were stored while compression was off, or under other key patterns.
  std::optional<TableScan> scan_;
};

}  // namespace quorate::storage
