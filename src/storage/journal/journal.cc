// This file implements the journal's write path. The shard fills and writes batches. Sync,
// allocation and removal are jobs on the sync thread, at most one of each kind at a time, and their
// results return to the shard as tasks. A job owns what it needs (files by shared pointer, paths by
// value), so the journal may be destroyed while it runs.
#include "quorate/storage/journal/journal.h"

#include <algorithm>
#include <cerrno>
#include <cstdlib>
#include <fmt/format.h>
#include <new>
#include <optional>
#include <utility>

#include "quorate/runtime/assert.h"
#include "quorate/runtime/events.h"
#include "quorate/runtime/log.h"

#include "storage/journal/journal_segment.h"

namespace quorate::storage {
namespace {

using runtime::Error;
using runtime::Result;
using runtime::Status;

constexpr uint64_t kTickUs = 1'000'000;       // everysec, retries, shrinking the buffer
constexpr size_t kBufferBytesMin = 64 << 10;  // the buffer size of an idle shard
// If the next segment cannot be allocated, writes stop with at most this much space left.
constexpr uint64_t kLowSpaceBytesMax = 4ull << 20;

}  // namespace

Journal::Journal(runtime::FileSystem& files, runtime::Loop& loop, runtime::Executor& sync_thread,
                 Options options, Segment first)
    : files_(files),
      loop_(loop),
      sync_thread_(sync_thread),
      options_(std::move(options)),
      checksum_seed_(batch_checksum_seed(options_.generation, options_.shard)),
      next_start_(first.start + first.capacity) {
  segments_.push_back(std::move(first));
  resize_buffer(kBufferBytesMin);
  tick_ = loop_.start_timer(kTickUs, kTickUs, [this] { tick(); });
}

// Runs `job` on the sync thread, then `done` with its result here, unless the journal is gone by
// then.
template <class Job, class Done>
void Journal::run_on_sync_thread(Job job, Done done) {
  sync_thread_.post([&loop = loop_, alive = std::weak_ptr<void>(alive_), job = std::move(job),
                     done = std::move(done)]() mutable {
    auto outcome = job();
    loop.post(
        [alive = std::move(alive), done = std::move(done), outcome = std::move(outcome)]() mutable {
          if (!alive.expired()) done(std::move(outcome));
        });
  });
}

// ---- the batch buffer

void Journal::resize_buffer(size_t bytes) {
  const size_t used = buffer_ ? kBatchHeaderBytes + pending_bytes() : kBatchHeaderBytes;
  QUORATE_ASSERT(bytes >= used);
  char* const memory = static_cast<char*>(std::realloc(buffer_.get(), bytes));
  if (memory == nullptr) throw std::bad_alloc();
  (void)buffer_.release();
  buffer_.reset(memory);
  cursor_ = memory + used;
  limit_ = memory + bytes;
}

void Journal::grow(size_t bytes_max) {
  const size_t needed = static_cast<size_t>(cursor_ - buffer_.get()) + bytes_max;
  resize_buffer(std::max(needed, buffer_bytes() * 2));
}

// Runs once a second, and releases the memory that an unusually large batch has left in the buffer.
void Journal::shrink_buffer() {
  const size_t fitting = std::max(kBufferBytesMin, 2 * std::max(largest_batch_, pending_bytes()));
  if (buffer_bytes() > 2 * fitting) resize_buffer(fitting);
  largest_batch_ = 0;
}

// ---- writing

uint64_t Journal::low_space_bytes() const {
  return std::min(segments_.back().capacity / 8, kLowSpaceBytesMax);
}

// The margin is for records that are longer than their requests. It is less than low_space_bytes(),
// so that a journal without room for a small request remains blocked after its turn.
void Journal::make_room(uint64_t bytes) {
  const uint64_t batch_bytes = kBatchHeaderBytes + pending_bytes() + bytes + low_space_bytes() / 2;
  if (batch_bytes <= room() || (next_ && batch_bytes <= room_in(*next_))) [[likely]]
    return;
  // The segment allows the batch to double, so a large turn allocates only a few times.
  if (!accepts_writes() || allocate_now(batch_bytes + pending_bytes())) return;
  lacks_room_ = true;
  update_blocked();
}

Status Journal::write_batch() {
  if (pending_bytes() == 0) return {};
  if (sync_error_) return std::unexpected(Error{sync_error_->errno_value, blocked_reason_});
  Status written = write_pending();
  if (written) {
    write_error_.reset();
    wanted_bytes_ = 0;
  } else {
    write_error_ = written.error();
  }
  if (allocation_error_ || !written || !blocked_reason_.empty()) update_blocked();
  return written;
}

// Tries the current segment and, if it is full or the write fails, tries once more in the next.
Status Journal::write_pending() {
  const uint64_t batch_bytes = kBatchHeaderBytes + pending_bytes();
  for (bool last_try = false;; last_try = true) {
    if (room() < batch_bytes) {
      if (auto rolled = roll(batch_bytes); !rolled) return rolled;
    }
    Segment& segment = current();
    const BatchHeader header{pending_bytes(), segment.end, written_, synced_};
    seal_batch(header, checksum_seed_, buffer_.get());
    auto stored = segment.file->write_at(kSegmentHeaderBytes + (segment.end - segment.start),
                                         {buffer_.get(), batch_bytes});
    if (stored) {
      segment.end = header.end();
      break;
    }
    ++statistics_.write_failures;
    current_write_failed_ = true;
    spdlog::error("journal: {}; continuing in a new segment", stored.error().message);
    if (last_try) return stored;
  }
  if (synced_ >= written_) {
    statistics_.unsynced_since_monotonic_us = loop_.clock().monotonic_us();
  }
  written_ = current().end;
  if (mark_ != nullptr) *mark_ = written_;
  ++statistics_.batches;
  statistics_.bytes += batch_bytes;
  largest_batch_ = std::max<size_t>(largest_batch_, batch_bytes);
  cursor_ = buffer_.get() + kBatchHeaderBytes;
  if (options_.policy == SyncPolicy::always) request_sync();
  // Allocate the next segment once this one is an eighth full. That is early enough to have it
  // ready in time, and late enough that an idle shard needs only one segment.
  if (!next_ && !allocation_error_ && room() < current().capacity - current().capacity / 8) {
    request_allocation();
  }
  return {};
}

// Makes the next segment the current one.
Status Journal::roll(uint64_t batch_bytes) {
  wanted_bytes_ = batch_bytes;
  if (next_ && room_in(*next_) < batch_bytes) {
    retire(*std::move(next_));
    next_.reset();
  }
  if (!next_) {
    if (auto allocated = allocate_now(batch_bytes); !allocated) return allocated;
  }
  adopt(*std::exchange(next_, std::nullopt));
  return {};
}

// Replaces the next segment, on the shard's thread.
Status Journal::allocate_now(uint64_t batch_bytes) {
  // After a failure, only the background timer retries, so a full disk does not slow every turn.
  if (allocation_error_) return std::unexpected(*allocation_error_);
  const SegmentHeader header = next_header();
  auto made = create_segment(files_, options_.directory, header, segment_file_bytes(batch_bytes));
  if (!made) {
    abandon(header.name);
    note_allocation_error(made.error());
    return std::unexpected(std::move(made.error()));
  }
  if (next_) retire(*std::move(next_));
  next_ = *std::move(made);
  return {};
}

void Journal::adopt(Segment segment) {
  if (current().end == current().start) {
    retire(std::move(current()));
    segments_.pop_back();
  }
  segments_.push_back(std::move(segment));
  current_write_failed_ = false;
}

void Journal::retire(Segment segment) {
  pending_removals_.push_back(std::move(segment.path));
  maybe_start_removal();
}

// Schedules the removal of a segment whose creation failed, in case a partial file remains.
// Recovery skips such an empty segment only while its neighbours exist, so it must be removed
// first.
void Journal::abandon(const SegmentName& name) {
  pending_removals_.push_back(segment_path(options_.directory, name));
  maybe_start_removal();
}

bool Journal::space_is_low() const {
  return allocation_error_ && (lacks_room_ || (!next_ && room() < low_space_bytes()));
}

void Journal::update_blocked() {
  if (sync_error_) {
    blocked_reason_ = "the journal could not be synced: " + sync_error_->message;
  } else if (write_error_) {
    blocked_reason_ = "the journal could not be written: " + write_error_->message;
  } else if (space_is_low()) {
    blocked_reason_ = "no space for the journal's next segment: " + allocation_error_->message;
  } else {
    blocked_reason_.clear();
  }
}

// ---- allocation

uint64_t Journal::segment_file_bytes(uint64_t batch_bytes) const {
  return std::max(std::min(options_.segment_bytes, options_.segment_bytes_max),
                  kSegmentHeaderBytes + batch_bytes);
}

SegmentHeader Journal::next_header() {
  // Each attempt gets its own start position, and thus its own file name, so an attempt that
  // finishes late on the sync thread cannot collide with another.
  // It lies beyond the segments that may be written, or recovery could take the file of a failed
  // attempt for their successor.
  const Segment& last = next_ ? *next_ : current();
  next_start_ = std::max(next_start_, last.start + last.capacity);
  SegmentHeader header;
  header.version = options_.version;
  header.name = {options_.generation, options_.shard, next_start_++};
  header.shards = options_.shards;
  header.synced = synced_;
  header.needed = needed_;
  return header;
}

void Journal::request_allocation() {
  if (allocating_) return;
  allocating_ = true;
  SegmentHeader header = next_header();
  if (restarting_) header.needed = header.name.start;
  // Another batch of this size must fit with the margin of make_room().
  const uint64_t bytes = segment_file_bytes(wanted_bytes_ + wanted_bytes_ / 8);
  run_on_sync_thread([&files = files_, directory = options_.directory, header,
                      bytes] { return create_segment(files, directory, header, bytes); },
                     [this, name = header.name, fresh_start = restarting_](Result<Segment> made) {
                       if (!made) abandon(name);
                       finish_allocation(std::move(made), fresh_start);
                     });
}

void Journal::finish_allocation(Result<Segment> made, bool fresh_start) {
  allocating_ = lacks_room_ = false;
  if (!made) {
    note_allocation_error(made.error());
  } else {
    allocation_error_.reset();
    if (fresh_start) {
      finish_restart(*std::move(made));
    } else if (restarting_ || next_ || made->start < current().start + current().capacity) {
      retire(*std::move(made));  // another segment has taken its positions meanwhile
    } else {
      next_ = *std::move(made);
    }
    if (restarting_) request_allocation();
  }
  update_blocked();
}

// Logs only the first of consecutive failures.
void Journal::note_allocation_error(const Error& error) {
  if (!allocation_error_)
    spdlog::warn("journal: cannot allocate the next segment: {}", error.message);
  allocation_error_ = error;
}

// ---- syncing

void Journal::request_sync() {
  sync_wanted_ = written_;
  maybe_start_sync();
}

void Journal::set_policy(SyncPolicy policy) {
  options_.policy = policy;
  if (policy == SyncPolicy::always) request_sync();
}

void Journal::maybe_start_sync() {
  if (syncing_ || sync_error_ || sync_wanted_ <= synced_) return;
  syncing_ = true;
  std::vector<std::shared_ptr<runtime::File>> unsynced;
  for (const Segment& segment : segments_) {
    if (segment.end > synced_ && segment.end > segment.start) unsynced.push_back(segment.file);
  }
  run_on_sync_thread(
      [unsynced = std::move(unsynced),
       outcome = SyncOutcome{written_, loop_.clock().monotonic_us(), std::nullopt}]() mutable {
        for (const auto& file : unsynced) {
          if (auto synced = file->sync_data(); !synced) {
            outcome.error = std::move(synced.error());
            break;
          }
        }
        return std::move(outcome);
      },
      [this](SyncOutcome outcome) { finish_sync(std::move(outcome)); });
}

void Journal::finish_sync(SyncOutcome outcome) {
  syncing_ = false;
  if (outcome.error) {
    ++statistics_.sync_failures;
    runtime::log_event(
        runtime::EventKind::damage, runtime::Severity::critical,
        fmt::format("journal: {}; writes are refused until a checkpoint has saved all data",
                    outcome.error->message));
    sync_error_ = std::move(outcome.error);
    update_blocked();
    if (on_failed_) on_failed_();
    return;
  }
  ++statistics_.syncs;
  statistics_.last_sync_monotonic_us = outcome.began_us;
  statistics_.unsynced_since_monotonic_us = outcome.began_us;
  synced_ = outcome.target;
  maybe_start_sync();
  if (on_synced_) on_synced_();
}

Status Journal::restart(uint64_t covered_position) {
  if (!sync_error_) return {};
  if (covered_position < written_) {
    return runtime::fail(
        fmt::format("journal: cannot restart at {}: written up to {}", covered_position, written_));
  }
  restarting_ = true;
  request_allocation();
  return {};
}

// The new segment's header is already durable, and marks all earlier segments as obsolete.
void Journal::finish_restart(Segment segment) {
  if (next_) retire(*std::exchange(next_, std::nullopt));
  needed_ = segment.start;
  // Pending records must not count as synced: their end_position() is beyond written_, and the
  // checkpoint does not contain them.
  synced_ = written_;
  segments_.push_back(std::move(segment));
  current_write_failed_ = false;
  remove_before(needed_);
  restarting_ = false;
  sync_error_.reset();
  update_blocked();
  if (on_synced_) on_synced_();
}

// ---- removal

void Journal::remove_before(uint64_t position) {
  needed_ = std::max(needed_, position);
  while (segments_.size() > 1 && segments_.front().end <= position) {
    pending_removals_.push_back(std::move(segments_.front().path));
    segments_.pop_front();
  }
  maybe_start_removal();
}

void Journal::maybe_start_removal() {
  if (removing_ || pending_removals_.empty()) return;
  removing_ = true;
  run_on_sync_thread(
      [&files = files_, directory = options_.directory,
       paths = std::vector<std::string>(pending_removals_.begin(), pending_removals_.end())] {
        RemovalOutcome outcome;
        for (const std::string& path : paths) {
          Status done = files.remove(path);
          if (!done && done.error().errno_value == ENOENT) done = {};
          // Make each removal durable before the next, so that a crash leaves no gap in the middle.
          if (done) done = files.sync_directory(directory);
          if (!done) {
            outcome.error = std::move(done.error());
            break;
          }
          ++outcome.removed;
        }
        return outcome;
      },
      [this](RemovalOutcome outcome) { finish_removal(std::move(outcome)); });
}

void Journal::finish_removal(RemovalOutcome outcome) {
  removing_ = false;
  pending_removals_.erase(pending_removals_.begin(),
                          pending_removals_.begin() + static_cast<ptrdiff_t>(outcome.removed));
  if (outcome.error) {
    spdlog::warn("journal: cannot remove a segment, will retry: {}", outcome.error->message);
  } else {
    maybe_start_removal();
  }
}

// ---- once a second

void Journal::tick() {
  if (options_.policy == SyncPolicy::everysec) request_sync();
  if (allocation_error_) request_allocation();
  maybe_start_removal();
  shrink_buffer();
}

Journal::Statistics Journal::statistics() const {
  Statistics statistics = statistics_;
  statistics.segments = segments_.size() + (next_ ? 1 : 0);
  statistics.memory_bytes = buffer_bytes();
  return statistics;
}

uint64_t Journal::file_bytes() const {
  uint64_t bytes = next_ ? next_->capacity : 0;
  for (const Segment& segment : segments_) bytes += segment.capacity;
  return bytes;
}

Result<std::unique_ptr<Journal>> Journal::open(runtime::FileSystem& files, runtime::Loop& loop,
                                               runtime::Executor& sync_thread, Options options) {
  constexpr uint64_t kSegmentBytesMin = 4096;
  options.segment_bytes = std::max(options.segment_bytes, kSegmentBytesMin);
  SegmentHeader header;
  header.version = options.version;
  header.name = {options.generation, options.shard, 0};
  header.shards = options.shards;
  uint64_t bytes = std::min(options.segment_bytes, options.segment_bytes_max);
  auto first = create_segment(files, options.directory, header, bytes);
  // On a full disk, fall back to smaller segments so that the node can start and serve reads.
  while (!first && first.error().errno_value == ENOSPC && bytes > kSegmentBytesMin) {
    bytes = std::max(bytes / 4, kSegmentBytesMin);
    first = create_segment(files, options.directory, header, bytes);
  }
  if (!first) return std::unexpected(std::move(first.error()));
  return std::make_unique<Journal>(files, loop, sync_thread, std::move(options), *std::move(first));
}

}  // namespace quorate::storage
