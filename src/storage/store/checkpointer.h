// Checkpointer: takes one shard's dirty entries to the row store, in the order of the rows.
//
// A checkpoint is one walk over the shard's slots. The walk copies dirty entries into a batch, a
// bounded slice per loop turn, and of a large collection some segments; a full batch waits until
// the journal is synced as far as the batch saw it, then the checkpoint thread writes it as one
// transaction, with the clocks and counts of its slots. A transaction that fails (disk full) is
// tried again each second, for ever: the journal still holds everything. When the last transaction
// has committed, journal segments that began before the walk did are removed.
//
// Entries of a batch are marked clean, with the checkpoint's generation, when they are copied; they
// may leave memory once their slot was committed() or no checkpoint runs. A change in
// between makes them dirty again. Thread: the shard's, but for the transaction itself.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "quorate/runtime/loop.h"
#include "quorate/storage/store/shard_store.h"

#include "storage/store/segment_writer.h"

namespace quorate::storage {

class Checkpointer {
 public:
  Checkpointer(ShardStore& store, runtime::Executor& thread);
  ~Checkpointer();

  bool due() const;
  // `done` is called when all that is dirty now is committed. Somebody waits for it: it does not
  // rest, nor does the one under way.
  void start(std::function<void()> done);
  // Starts what is due, and goes on after a rest.
  void end_turn();
  // A clean value of so many bytes was compressed: as much is to be gained as by its record.
  void note_compressed(size_t plain_bytes) { compressed_bytes_ += plain_bytes; }
  // A clean tombstone leaves memory, or needs no more than a checkpoint to do so.
  void note_released(const Entry& tombstone);
  bool running() const { return running_; }
  bool failing() const { return failing_; }
  const std::string& refusal() const { return refusal_; }  // why writes are refused if it fails
  // Whether the entry's row is certain to be on disk as the entry says it.
  bool committed(const Entry& entry, uint16_t slot) const {
    return !running_ || entry.generation() != generation_ || slot < committed_slot_;
  }
  uint64_t memory_bytes() const { return memory_bytes_; }

 private:
  // A large collection that the walk has come to.
  struct Large {
    RowKey row;
    std::string key;
    std::optional<SegmentWriter> writer = {};  // nothing until its first turn
  };

  uint64_t new_tombstone_bytes() const;
  bool has_too_much_dirty() const;
  void begin();
  uint64_t batch_bytes() const;
  bool full() const;
  void slice();
  void walk();
  void note_clock(uint16_t slot);
  void wait_for_slot();
  bool is_held(uint16_t slot) const;
  bool touch_slot(uint16_t slot);
  bool walk_slot(uint16_t slot, size_t& budget);
  bool is_small(uint16_t slot) const;
  bool walk_database(uint16_t slot, uint16_t db, size_t& budget);
  bool take_group(uint16_t slot, uint16_t db, uint64_t hash, const std::vector<Entry*>& group);
  bool is_large(const Entry& entry) const;
  bool copy_large();
  void abandon_large();
  void mark_taken(SlotCounts& counts, Entry* entry);
  void pack(const object::Key& key, Entry* entry);
  void save_counts(uint16_t slot);
  void set_rows_ahead(uint16_t slot, bool ahead);
  void next_slot();
  void send();
  void transact();
  void fail(const std::string& reason, std::function<void()> retry);
  void committed(runtime::Status status);
  void forget_tombstones();
  bool hurried() const;
  uint64_t due_after_us() const;
  bool ahead() const;
  void end_rest();
  void go_on();
  void finish();

  ShardStore& store_;
  runtime::Executor& thread_;
  std::shared_ptr<CheckpointBatch> batch_;  // shared with the transaction on the other thread
  std::unique_ptr<runtime::Timer> retry_, pause_;
  std::vector<std::function<void()>> done_, done_next_;

  bool running_ = false;
  bool again_ = false;
  bool hurry_ = false;
  bool failing_ = false;
  std::string refusal_;
  bool waiting_for_sync_ = false;
  unsigned generation_ = 0;
  uint64_t journal_start_ = 0;     // where the journal was when the walk, or the last one, began
  uint64_t compressed_bytes_ = 0;  // since then
  uint64_t saved_tombstone_bytes_ = 0;  // that another checkpoint would not free
  uint64_t started_us_ = 0;
  uint64_t memory_bytes_ = 0;
  unsigned committed_slot_ = 0;
  uint64_t dirty_bytes_ = 1;    // when the walk began
  uint64_t taken_bytes_ = 0;    // of them, and of what became dirty before the walk came to it
  uint64_t journal_bytes_ = 0;  // that the checkpoint is spread over

  // The walk.
  unsigned slot_ = 0;
  uint16_t db_ = 0;
  uint64_t hash_ = 0;
  uint16_t touch_db_ = 0;  // how far touch_slot() has come
  uint64_t touch_hash_ = 0;
  uint64_t slice_until_us_ = 0;  // of the turn
  unsigned looks_ = 0;           // at the slot while operations held it
  bool waits_for_slot_ = false;  // for a look
  bool asked_ = false;           // for a turn there
  bool slot_touched_ = false;    // something of it is in the batch, or its clock has moved
  bool whole_ = false;           // it is small enough to be taken in one turn
  bool in_parts_ = false;        // changes came between what was taken of it and the rest
  std::string clock_;            // as it was when the walk entered the slot
  std::string expanded_;         // scratch
  std::optional<Large> large_;
  RowKey abandoned_;           // the last large one that was replaced before it was saved
  unsigned abandonments_ = 0;  // of that key, in this checkpoint
  // Whether any slot may have unused segments, after a start or a failure: now, and in the next
  // walk.
  bool sweeps_all_ = false, sweeps_all_next_ = true;
};

}  // namespace quorate::storage
