// Checkpointer writes a shard's dirty entries to the row store, so that the journal can be
// truncated and the entries can leave memory.
//
// A checkpoint is one walk over the shard's slots, in the order of the rows. In each turn it copies
// a bounded slice of dirty entries, or some segments of a large collection, into a batch. A full
// batch waits until the journal is synced up to its last change. The checkpoint thread then writes
// it, together with the clocks and counts of its slots. A failed write (a full disk, say) is
// retried every second without limit, because the journal still has everything. After the last
// commit, the journal segments from before the walk are removed. Unless it is urgent, a checkpoint
// pauses between batches to spread its load.
//
// An entry is marked clean, with the checkpoint's generation, when it is copied, and a later change
// makes it dirty again. It may leave memory once committed() is true for it. Thread: the shard's,
// except for the write itself.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "quorate/runtime/loop.h"
#include "quorate/storage/store/shard_store.h"

#include "storage/store/checkpoints/disk_use.h"
#include "storage/store/checkpoints/segment_writer.h"

namespace quorate::storage {

class Checkpointer {
 public:
  // REQUIRES: the arguments outlive this. `compressor` may be null.
  Checkpointer(ShardStore& store, RowStore& rows, Compressor* compressor,
               runtime::Executor& thread);
  ~Checkpointer();

  bool due() const;
  uint64_t replay_bytes() const;
  // Calls `done` when all that is dirty now has been committed. Neither this checkpoint nor one
  // that is already running pauses.
  void start(std::function<void()> done);
  // Does the same in the middle of recovery. The journal that is being replayed stays authoritative
  // for all but the keys, so this checkpoint saves nothing else. REQUIRES: !running().
  void start_in_recovery(std::function<void()> done);
  // Begins a checkpoint if one is due, and ends a pause that is no longer justified.
  void end_turn();
  // Notes that a clean value of this size was compressed. It counts towards the next checkpoint
  // like a journal record of that size.
  void note_compressed(size_t plain_bytes) { compressed_bytes_ += plain_bytes; }
  // Notes that a clean tombstone leaves memory, or will do so with the next checkpoint.
  void note_released(const Entry& tombstone);
  bool running() const { return running_; }
  bool failing() const { return failing_; }
  const std::string& refusal() const { return refusal_; }  // the error text while failing()
  // Whether the row of a clean entry has certainly been committed.
  bool committed(const Entry& entry, uint16_t slot) const {
    return !running_ || entry.generation() != generation_ || slot < committed_slot_;
  }
  uint64_t memory_bytes() const { return memory_bytes_; }
  // The number of batches that this shard has committed. Rows read before a commit may be outdated.
  uint64_t commits() const { return commits_; }
  const DiskUse& disk() const { return disk_; }

 private:
  // The large collection that the walk is copying.
  struct Large {
    RowKey row;
    std::string key;
    std::optional<SegmentWriter> writer = {};  // nothing until its first turn
  };

  uint64_t journal_bytes_between() const;
  uint64_t new_tombstone_bytes() const;
  bool has_too_much_dirty() const;
  void begin();
  uint64_t batch_bytes() const;
  bool full() const;
  void slice();
  void walk();
  void note_clock(uint16_t slot);
  void wait_for_slot();
  bool is_in_transaction(uint16_t slot) const;
  bool touch_slot(uint16_t slot);
  bool walk_slot(uint16_t slot, size_t& budget);
  bool is_small(uint16_t slot) const;
  bool walk_database(uint16_t slot, uint16_t db, size_t& budget);
  bool copy_group(uint16_t slot, uint16_t db, uint64_t hash, const std::vector<Entry*>& group);
  bool is_large(const Entry& entry) const;
  bool copy_large();
  void abandon_large();
  void mark_copied(SlotCounts& counts, Entry* entry);
  void pack(const object::Key& key, Entry* entry);
  void save_counts(uint16_t slot);
  void set_rows_ahead(uint16_t slot, bool ahead);
  void enter_slot(unsigned slot);
  void send();
  void write_batch();
  void fail(const std::string& reason, std::function<void()> retry);
  void committed(runtime::Status status);
  void forget_tombstones();
  bool is_urgent() const;
  uint64_t due_after_us() const;
  bool is_ahead_of_schedule() const;
  void end_pause();
  void resume();
  void finish();

  ShardStore& store_;
  StoreCore& core_;
  RowStore& rows_;
  Compressor* const compressor_;
  runtime::Executor& thread_;
  DiskUse disk_;
  std::shared_ptr<CheckpointBatch> batch_;  // shared with the transaction on the other thread
  std::unique_ptr<runtime::Timer> retry_, pause_;
  std::vector<std::function<void()>> done_, done_next_;

  bool running_ = false;
  bool again_ = false;
  bool hurry_ = false;
  bool is_in_recovery_ = false;  // The running checkpoint is one of start_in_recovery().
  bool failing_ = false;
  std::string refusal_;
  unsigned generation_ = 0;
  uint64_t journal_start_ = 0;          // the journal position at which the latest walk began
  uint64_t compressed_bytes_ = 0;       // compressed since then
  uint64_t saved_tombstone_bytes_ = 0;  // tombstones that another checkpoint would not free
  uint64_t saved_position_ = 0;         // journal_start_ of the latest walk that has committed
  uint64_t started_us_ = 0;
  uint64_t memory_bytes_ = 0;
  uint64_t commits_ = 0;
  unsigned committed_slot_ = 0;
  uint64_t dirty_bytes_ = 1;    // the dirty bytes when the walk began
  uint64_t copied_bytes_ = 0;   // the dirty bytes that the walk has copied
  uint64_t journal_bytes_ = 0;  // the journal growth over which the checkpoint is spread

  // The position and state of the walk.
  unsigned slot_ = 0;
  uint16_t db_ = 0;
  uint64_t hash_ = 0;
  uint16_t touch_db_ = 0;  // how far touch_slot() has come
  uint64_t touch_hash_ = 0;
  uint64_t slice_until_us_ = 0;  // when this turn's slice must end
  unsigned pin_checks_ = 0;      // how often the slot was found pinned
  bool waits_for_slot_ = false;  // whether a timer will check the slot again
  bool lock_requested_ = false;  // whether the slot's lock has been requested
  bool slot_touched_ = false;    // whether the batch has a change of the slot
  bool whole_ = false;           // whether the slot is small enough to be copied in one turn
  bool in_parts_ = false;        // whether the slot may have changed while it was copied
  std::string clock_;            // the slot's clock when the walk entered the slot
  std::string expanded_;         // scratch
  std::optional<Large> large_;
  RowKey abandoned_;           // the last large collection that was replaced while being saved
  unsigned abandonments_ = 0;  // of that key, in this checkpoint
  // Whether this walk, and the next, must search all slots for unused segments. That is necessary
  // after a start and after a failed search.
  bool sweeps_all_ = false, sweeps_all_next_ = true;
};

}  // namespace quorate::storage
