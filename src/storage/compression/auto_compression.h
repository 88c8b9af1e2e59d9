// These classes make the decisions for `value-compression auto`, and CompressionQueue carries them
// out: whether to compress at all, which values are worth an attempt, and when writers and
// a catch-up must wait for the compressor.
//
// None of these classes reads a clock or the store. Thread: the shard's. Units: bytes,
// microseconds. See docs/internals/compression.md.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>

namespace quorate::storage {

// Decides whether memory is short. All sizes refer to the whole node.
class MemoryPressure {
 public:
  // `saved_bytes` is the memory that compression currently saves. `max_bytes` is maxmemory, and
  // `usable_bytes` is the memory of the container or machine; either is 0 if there is no such
  // limit.
  void update(uint64_t used_bytes, uint64_t saved_bytes, uint64_t max_bytes, uint64_t usable_bytes);
  // Memory would be short without compression.
  bool is_short() const { return short_; }
  // Memory is short even with compression, so new values should be compressed without delay.
  bool is_urgent() const { return urgent_; }

 private:
  bool short_ = false, urgent_ = false;
};

// Detects when keys are so short-lived that compressing them does not pay.
class KeyTurnover {
 public:
  static constexpr uint64_t kWindowUs = 1'000'000;
  static constexpr uint64_t kShortLivedUs = 5'000'000;

  bool is_due(uint64_t now_us) const { return now_us >= since_us_ + kWindowUs || !started_; }
  // `keys` exist now, and `created_keys` were created since the start of the process.
  void update(uint64_t now_us, uint64_t keys, uint64_t created_keys);
  // A node that catches up removes the keys that others have removed over a longer time. So a
  // window in which this many bytes were copied says nothing about the lifetime of keys, and
  // neither does the next.
  static constexpr uint64_t kCatchUpBytes = 256u << 10;
  void note_copied(uint64_t bytes) { copied_bytes_ += bytes; }
  bool is_catching_up() const { return was_catching_up_ || copied_bytes_ >= kCatchUpBytes; }
  bool is_fast() const { return fast_ && copied_bytes_ < kCatchUpBytes; }

 private:
  uint64_t since_us_ = 0, removed_keys_ = 0, copied_bytes_ = 0;
  bool started_ = false, was_catching_up_ = false, fast_ = false;
};

// Skips most values in a size class in which recent attempts have all failed to shrink a value.
class AttemptBackoff {
 public:
  // This exceeds the sample size of a family's first two dictionaries, because short values do not
  // shrink until those exist.
  static constexpr uint64_t kFailedBytesMax = uint64_t{2} << 20;
  static constexpr unsigned kValuesPerProbe = 64;

  bool should_try(size_t plain_bytes);
  void note_result(size_t plain_bytes, bool shrank);

 private:
  struct SizeClass {
    uint64_t failed_bytes = 0;  // since the last success
    unsigned skipped = 0;
  };
  std::array<SizeClass, 65> classes_{};  // by the bit width of the size
};

// Applies backpressure when a cache is about to evict keys only because values are waiting for the
// compressor. Writers may then add one value for every two that are compressed.
class WriteThrottle {
 public:
  static constexpr uint64_t kPauseUsMax = 20'000;
  static constexpr uint64_t kDebtMax = 1024;
  // If the compressor returns fewer batches during a whole pause, it is too slow to wait for.
  static constexpr unsigned kBatchesPerPauseMin = 4;
  static constexpr uint64_t kRetryUs = 200'000;

  void note_queued() { debt_ += 2; }
  void note_dequeued(size_t values) { debt_ -= values < debt_ ? values : debt_; }
  void note_batch_done() { ++batches_; }
  // Call this at the end of each turn, and kPauseUsMax after a pause has begun.
  void update(uint64_t now_us, bool compressor_is_behind);
  bool pauses_writers() const { return paused_; }

 private:
  uint64_t debt_ = 0;  // values to compress before writers may add more
  uint64_t paused_since_us_ = 0, retry_at_us_ = 0;
  unsigned batches_ = 0;  // since the pause began
  bool paused_ = false;
};

// Paces a catch-up, which would otherwise fill the memory with uncompressed values. It may copy one
// byte for every two that are compressed, so the writes of clients cannot starve it.
class CopyThrottle {
 public:
  static constexpr uint64_t kDebtBytesMax = 1u << 20;

  void note_copied(uint64_t bytes) { debt_bytes_ += 2 * bytes; }
  void note_compressed(uint64_t bytes) { debt_bytes_ -= bytes < debt_bytes_ ? bytes : debt_bytes_; }
  // Call this at the end of each turn. Returns whether a pause has just ended.
  bool update(bool compressor_is_behind);
  bool pauses_copies() const { return debt_bytes_ > kDebtBytesMax; }

 private:
  uint64_t debt_bytes_ = 0;
  bool was_paused_ = false;
};

}  // namespace quorate::storage
