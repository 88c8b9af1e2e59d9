// The Journal is a shard's write-ahead log. It records every change, and is written once per turn.
//
// The records of a turn collect in memory and are written as one batch with one write_at() (group
// commit), before any reply of that turn is sent. A killed process therefore loses no acknowledged
// write under any SyncPolicy. The policy decides how long a batch may stay unsynced. fdatasync runs
// on the journal-sync thread, never on the shard's.
//
// A *generation* is one run of the process; a later run never appends to an earlier one's segments.
// *Positions* are logical byte offsets that increase across all segments of one (generation,
// shard). A segment owns as many positions as its file can hold, so positions skip the unused space
// when the journal rolls over to the next segment. Each batch records where the previous one ended,
// which lets recovery verify that none is missing.
//
// Format:
// - File name: journal-<generation>-<shard>-<start position>.qj, each number as 16 hex digits.
// - Segment: a header, then batches, then preallocated zeros. The header contains magic, format
//   version, shard, thread count, generation, start position, the newest synced position and the
//   oldest needed position at the time of creation, and a CRC32C.
// - Batch: a header, then the payload. The header contains magic, a CRC32C (over the rest of the
//   header, the payload, generation and shard), payload length, position, the end of the previous
//   batch, and the newest position known to be synced.
//
// Space is reserved in advance: the sync thread allocates the next segment while the current one
// fills. If that fails (disk full), accepts_writes() becomes false while the current segment still
// has room for writes in flight. blocked_reason() gives the cause, and allocation is retried every
// second. One turn may need more than that room, so writers call make_room() before each request.
//
// After a failed write (EIO), the same disk location is never used again: the batch goes to a new
// segment. After a failed fdatasync, the kernel has dropped the pages that it could not write, so
// nothing beyond synced_position() is reliable. The journal keeps no copy and cannot repair this,
// so it refuses writes and calls the on_failed() callback. The shard then checkpoints all its data
// and calls restart(), which continues in a new segment that marks all earlier ones as obsolete.
//
// Thread: the shard's. The file system, the loop and the sync thread must outlive the journal and
// the tasks that it has posted. Errors: a failed write_batch() keeps the batch, and the next call
// retries it. The destructor neither writes nor syncs pending records. See
// docs/internals/storage.md.
#pragma once

#include <algorithm>
#include <cstdint>
#include <cstdlib>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "quorate/runtime/error.h"
#include "quorate/runtime/files.h"
#include "quorate/runtime/loop.h"

namespace quorate::storage {

inline constexpr uint32_t kJournalVersion = 13;
inline constexpr size_t kBatchHeaderBytes = 40;

enum class SyncPolicy : uint8_t { always, everysec, no };

struct SegmentHeader;
struct SegmentName;

// A segment that is open for writing.
struct Segment {
  uint64_t start = 0;
  uint64_t capacity = 0;  // how many bytes of batches fit in the file
  uint64_t end = 0;       // the position after the last batch written
  uint32_t version = 0;
  std::string path;
  std::shared_ptr<runtime::File> file;

  uint64_t room() const { return start + capacity - end; }
};

class Journal {
 public:
  struct Options {
    std::string directory;
    uint64_t generation = 0;
    uint32_t shard = 0;
    uint32_t shards = 1;
    uint64_t segment_bytes = 64ull << 20;
    SyncPolicy policy = SyncPolicy::everysec;
    // The version in new segments. REQUIRES: no record of a later version is appended.
    uint32_t version = kJournalVersion;
    uint64_t segment_bytes_max = UINT64_MAX;  // See limit_segment_bytes().
  };

  // Creates and syncs the first segment. `loop` is the shard's. `sync_thread` runs fdatasync and
  // allocates and removes segments; all shards may share it.
  static runtime::Result<std::unique_ptr<Journal>> open(runtime::FileSystem& files,
                                                        runtime::Loop& loop,
                                                        runtime::Executor& sync_thread,
                                                        Options options);
  Journal(runtime::FileSystem& files, runtime::Loop& loop, runtime::Executor& sync_thread,
          Options options, Segment first);
  Journal(const Journal&) = delete;
  Journal& operator=(const Journal&) = delete;

  // Makes sure that a segment can take the pending records and about this many more bytes. If none
  // can be allocated, accepts_writes() is false until the next attempt.
  void make_room(uint64_t bytes);
  // Returns space for a record of at most `bytes_max` bytes, valid until the next call. The caller
  // writes the record and passes its size to commit(). The journal does not interpret records.
  char* reserve(size_t bytes_max) {
    if (static_cast<size_t>(limit_ - cursor_) < bytes_max) [[unlikely]]
      grow(bytes_max);
    return cursor_;
  }
  void commit(size_t bytes) { cursor_ += bytes; }
  // Removes the last committed records. REQUIRES: no write_batch() has followed them.
  void take_back(size_t bytes) { cursor_ -= bytes; }

  // The end of all committed records. They are written or synced once written_position() or
  // synced_position() reaches this position. Replay works on whole batches, so a position to replay
  // from must instead be taken from written_position() right after write_batch().
  uint64_t end_position() const {
    return pending_bytes() == 0 ? written_ : written_ + kBatchHeaderBytes + pending_bytes();
  }
  // Everything below written_position() survives a crash of the process. Everything below
  // synced_position() also survives a power loss.
  uint64_t written_position() const { return written_; }
  uint64_t synced_position() const { return synced_; }

  // Writes the records committed since the last call as one batch, if there are any. Under
  // SyncPolicy::always it also requests a sync. One sync runs at a time, and batches written
  // meanwhile share the next one. Under everysec a timer requests the syncs.
  runtime::Status write_batch();

  // Stores written_position() in `mark` after each later batch, before write_batch() returns.
  void copy_position_to(uint64_t& mark) { mark_ = &mark; }

  // Called on the shard's thread each time synced_position() has advanced.
  void on_synced(std::function<void()> callback) { on_synced_ = std::move(callback); }
  // Called on the shard's thread when a sync has failed: see restart().
  void on_failed(std::function<void()> callback) { on_failed_ = std::move(callback); }
  // Requests a sync of everything written so far, regardless of the policy.
  void request_sync();

  // The format version of the segments that get the pending batch and all later ones.
  uint32_t version() const { return options_.version; }
  void raise_version(uint32_t version) { options_.version = std::max(options_.version, version); }
  // Whether a sync has failed, and restart() has not completed since.
  bool has_failed_sync() const { return sync_error_.has_value(); }
  bool accepts_writes() const { return blocked_reason_.empty(); }
  // It is empty when writes are accepted.
  const std::string& blocked_reason() const { return blocked_reason_; }
  void set_policy(SyncPolicy policy);
  // Makes new segments no larger than this, unless a single batch needs more.
  void limit_segment_bytes(uint64_t bytes) { options_.segment_bytes_max = bytes; }

  // Removes the segments that end at or before `position`, which a durable checkpoint covers. This
  // runs in the background; failures are logged and retried.
  void remove_before(uint64_t position);

  // Resumes after a failed sync, and does nothing if there was none. The caller guarantees that a
  // durable checkpoint covers everything below `covered_position`, which must be at least
  // written_position(). Once a new segment is allocated (retried every second), synced_position()
  // catches up with written_position(), the on_synced() callback runs, and writes are accepted
  // again.
  runtime::Status restart(uint64_t covered_position);

  struct Statistics {
    uint64_t batches = 0, bytes = 0, syncs = 0;
    uint64_t last_sync_monotonic_us = 0;       // when the last completed sync started
    uint64_t unsynced_since_monotonic_us = 0;  // no unsynced batch, if there is any, is older
    uint64_t sync_failures = 0, write_failures = 0;
    uint64_t segments = 0, memory_bytes = 0;
  };
  Statistics statistics() const;
  // The size of all segments.
  uint64_t file_bytes() const;

 private:
  struct FreeDeleter {
    void operator()(char* memory) const { std::free(memory); }
  };
  struct SyncOutcome {
    uint64_t target = 0;
    uint64_t began_us = 0;
    std::optional<runtime::Error> error;
  };
  struct RemovalOutcome {
    size_t removed = 0;
    std::optional<runtime::Error> error;
  };

  // Grows the buffer so that `bytes_max` more bytes fit after cursor_.
  void grow(size_t bytes_max);
  size_t pending_bytes() const {
    return static_cast<size_t>(cursor_ - buffer_.get()) - kBatchHeaderBytes;
  }
  size_t buffer_bytes() const { return static_cast<size_t>(limit_ - buffer_.get()); }
  void resize_buffer(size_t bytes);
  void shrink_buffer();

  Segment& current() { return segments_.back(); }
  uint64_t room_in(const Segment& segment) const {
    return segment.version == options_.version ? segment.room() : 0;
  }
  uint64_t room() const { return current_write_failed_ ? 0 : room_in(segments_.back()); }
  uint64_t low_space_bytes() const;
  bool space_is_low() const;
  void update_blocked();

  runtime::Status write_pending();
  runtime::Status roll(uint64_t batch_bytes);
  runtime::Status allocate_now(uint64_t batch_bytes);
  void adopt(Segment segment);
  void retire(Segment segment);
  void abandon(const SegmentName& name);

  SegmentHeader next_header();
  uint64_t segment_file_bytes(uint64_t batch_bytes) const;
  void request_allocation();
  void finish_allocation(runtime::Result<Segment> made, bool fresh_start);
  void note_allocation_error(const runtime::Error& error);
  void finish_restart(Segment segment);

  void maybe_start_sync();
  void finish_sync(SyncOutcome outcome);
  void maybe_start_removal();
  void finish_removal(RemovalOutcome outcome);
  void tick();
  template <class Job, class Done>
  void run_on_sync_thread(Job job, Done done);

  runtime::FileSystem& files_;
  runtime::Loop& loop_;
  runtime::Executor& sync_thread_;
  Options options_;
  const uint32_t checksum_seed_;
  std::shared_ptr<void> alive_ = std::make_shared<char>();  // expires when the journal is destroyed
  std::unique_ptr<runtime::Timer> tick_;

  // Space for the batch header, followed by the pending records.
  std::unique_ptr<char, FreeDeleter> buffer_;
  char* cursor_ = nullptr;    // end of the committed records
  char* limit_ = nullptr;     // end of the batch buffer
  size_t largest_batch_ = 0;  // since the last tick

  std::deque<Segment> segments_;       // oldest first; the last one is written to
  bool current_write_failed_ = false;  // a write to it has failed
  std::optional<Segment> next_;
  uint64_t next_start_;        // lower positions were used by earlier allocation attempts
  uint64_t wanted_bytes_ = 0;  // the size of the pending batch; may exceed a segment
  bool allocating_ = false;
  std::optional<runtime::Error> allocation_error_;  // from the last attempt
  bool lacks_room_ = false;                         // make_room() has failed since that attempt

  uint64_t written_ = 0;
  uint64_t* mark_ = nullptr;
  uint64_t synced_ = 0;
  uint64_t needed_ = 0;       // a checkpoint covers everything below this position
  uint64_t sync_wanted_ = 0;  // the highest position for which a sync was requested
  bool syncing_ = false;
  std::optional<runtime::Error> write_error_;  // why the pending batch could not be written
  // It is set from a failed sync until the restart is complete.
  std::optional<runtime::Error> sync_error_;
  bool restarting_ = false;
  std::string blocked_reason_;

  std::deque<std::string> pending_removals_;  // paths to remove, oldest first
  bool removing_ = false;

  std::function<void()> on_synced_;
  std::function<void()> on_failed_;
  Statistics statistics_;
};

// A batch that recovery has read. Batches are delivered in order within each (generation, shard),
// and generations in ascending order.
struct RecoveredBatch {
  uint64_t generation = 0;
  uint32_t shard = 0;
  uint32_t shards = 0;
  uint64_t position = 0;        // the position at which the batch starts
  std::string_view payload;     // valid during the call
  bool follows_damage = false;  // Synced batches of an earlier generation or shard were cut off.
};

// The position up to which the journal of a shard and generation is intact.
struct JournalEnd {
  uint64_t generation = 0;
  uint32_t shard = 0;
  uint64_t position = 0;
};
using JournalEnds = std::vector<JournalEnd>;

struct JournalSurvey {
  uint64_t bytes = 0;  // valid payload bytes delivered
  uint64_t batches = 0;
  std::vector<std::string> torn;   // log lines: file, offset and bytes dropped for each cut
  std::vector<std::string> files;  // the paths of all segment files, oldest first
  uint64_t last_torn_generation = 0;
  // Whether a cut has dropped batches that were synced, or a file has been shortened.
  bool has_damage = false;
  JournalEnds ends;
};

// Reads the segments of all generations before `generation`, which is the caller's own, and calls
// `deliver` for every intact batch. `progress`, which may be null, receives the bytes read and the
// total bytes.
//
// Damage beyond the newest position known to be synced (according to any later batch or segment
// header of that generation and shard) is a *torn tail*. Delivery for that generation and shard
// stops there, and the cut is reported in `torn`. Damage before that position is an error that
// names the file and offset, unless `repair` is set, which treats it as a torn tail too. A missing
// segment in the middle is damage; segments before the oldest existing one are assumed to have been
// removed by a checkpoint. An unknown or unreleased format version is an error.
//
// Segments after a cut are removed, so that a later recovery cannot mistake them for a separate
// chain. New writes will depend on the delivered batches, so any that are not known to be synced
// are rewritten and synced before this returns.
runtime::Result<JournalSurvey> read_journals(
    runtime::FileSystem& files, const std::string& directory, uint64_t generation, bool repair,
    const std::function<runtime::Status(const RecoveredBatch&)>& deliver,
    const std::function<void(uint64_t, uint64_t)>& progress);

// Whether the directory has a segment of this format version. Unreadable files are ignored.
runtime::Result<bool> has_journal_of(runtime::FileSystem& files, const std::string& directory,
                                     uint32_t version);

// Returns the number of shards of the newest generation, or nothing if no segment can be listed.
std::optional<uint32_t> last_shard_count(runtime::FileSystem& files, const std::string& directory);

// Makes all segments durable. Blocks on the disk.
runtime::Status sync_journals(runtime::FileSystem& files, const std::string& directory);
// Gives the space back to the file system that segments have preallocated and never used, and
// removes old generations without any batch. REQUIRES: no Journal is open in the directory.
runtime::Status trim_journals(runtime::FileSystem& files, const std::string& directory);

// Removes the segments of the generations in [first, end), oldest first. Each removal is durable
// before the next starts, so a crash leaves no gap that looks like damage. Blocks on the disk.
runtime::Status remove_journals(runtime::FileSystem& files, const std::string& directory,
                                uint64_t first, uint64_t end);

}  // namespace quorate::storage
