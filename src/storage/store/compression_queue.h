// CompressionQueue: which values of a shard are compressed, and when.
//
//     written or loaded ──> fresh ── not used since ──> Compressor ──> entry and row replaced
//                             │ used                        ^                │ read often
//                             └───────> in use ── no more ──┘                │
//                                         ^──────────────────────────────────┘
//
// A value waits in a lane for one to two delays; when memory is short fresh ones do not wait. A
// small collection is packed first, and a very small one is made terse instead of being sent. Under
// `value-compression auto` only collections are queued, and nothing is sent, until memory is short.
// Invariant: an entry that is marked as queued is in a lane. A lane names places, not entries, so
// keys come and go without a word. Thread: the shard's. See docs/internals/compression.md.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "quorate/storage/compression/compressor.h"
#include "quorate/storage/store/shard_store.h"

#include "storage/compression/auto_compression.h"

namespace quorate::storage {

class CompressionQueue {
 public:
  CompressionQueue(ShardStore& store, Compressor& compressor);

  // After recovery.
  void start();
  // The entry has a new value.
  void note_stored(const object::Key& key, Entry* entry);
  // The key's value was expanded for a command.
  void note_expanded(const object::Key& key);
  void note_flushed(uint16_t db);
  void end_turn();
  // Whether clients should not write until the compressor has made progress.
  bool pauses_writers() const { return throttle_.pauses_writers(); }

  size_t size() const { return fresh_.places.size() + in_use_.places.size() + with_compressor_; }
  size_t memory_bytes() const { return size() * sizeof(RowKey); }

 private:
  struct Lane {
    std::deque<RowKey> places;
    size_t due = 0, due_next = 0;  // of the first ones: now, and after the next tick
    RowKey take();
    void tick();
  };

  uint64_t node_bytes() const;
  bool should_compress();
  void send_due();
  void throttle_writers();
  bool is_candidate(const Entry& entry) const;
  bool is_hurried() const;
  bool may_replace(uint16_t slot, const Entry& entry) const;
  void add(Lane& lane, const RowKey& place, Entry* entry);
  void send_some();
  void take(const RowKey& place, Entry* entry, CompressionBatch& batch);
  Entry* pack(const RowKey& place, Entry* entry);
  void replace_all(const CompressionBatch& batch);
  void replace(const CompressionBatch& batch, const CompressionBatch::Value& value);
  void expand_for_good(const RowKey& place);
  void look_at_stored();

  ShardStore& store_;
  Compressor& compressor_;
  Lane fresh_, in_use_;
  std::unique_ptr<runtime::Timer> timer_;  // while a lane has a place
  uint64_t timer_ms_ = 0;
  bool started_ = false;
  bool compressing_ = false;  // as of the last turn
  MemoryPressure pressure_;
  KeyTurnover turnover_;
  AttemptBackoff backoff_;
  WriteThrottle throttle_;
  std::unique_ptr<runtime::Timer> pause_timer_;  // while writers are paused
  unsigned batches_ = 0;                         // with the compressor
  size_t with_compressor_ = 0;                   // values
  unsigned expansions_ = 0;
  std::vector<RowKey> read_often_;  // in this turn
  std::vector<uint16_t> flushed_;   // databases, in this turn
  std::string packed_, terse_;      // scratch
  // Where the values go on that were stored while nothing was compressed.
  std::optional<RowKey> unseen_from_;
};

}  // namespace quorate::storage
