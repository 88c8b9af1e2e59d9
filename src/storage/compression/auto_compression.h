// The decisions of `value-compression auto`, which CompressionQueue carries out: whether values are
// compressed at all, which are worth an attempt, and when writers wait for the compressor.
//
// None of these classes reads a clock or the store. Thread: the shard's. Units: bytes,
// microseconds. See docs/internals/compression.md.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>

namespace quorate::storage {

// Whether memory is short. Sizes are those of the whole node.
class MemoryPressure {
 public:
  // `saved_bytes` is what the values would take more without compression. `max_bytes` is maxmemory,
  // `usable_bytes` the memory of the container or machine; either is 0 if there is no such limit.
  void update(uint64_t used_bytes, uint64_t saved_bytes, uint64_t max_bytes, uint64_t usable_bytes);
  // Memory would be short without compression.
  bool is_short() const { return short_; }
  // It is short even so: new values should not wait for the delay.
  bool is_urgent() const { return urgent_; }

 private:
  bool short_ = false, urgent_ = false;
};

// Whether keys are removed so soon after they were created that compressing them does not pay.
class KeyTurnover {
 public:
  static constexpr uint64_t kWindowUs = 1'000'000;
  static constexpr uint64_t kShortLifeUs = 5'000'000;

  bool is_due(uint64_t now_us) const { return now_us >= since_us_ + kWindowUs || !started_; }
  // `keys` exist now, and `created_keys` were created since the start of the process.
  void update(uint64_t now_us, uint64_t keys, uint64_t created_keys);
  bool is_fast() const { return fast_; }

 private:
  uint64_t since_us_ = 0, removed_keys_ = 0;
  bool started_ = false, fast_ = false;
};

// Skips most values of a size of which none has shrunk for a while.
class AttemptBackoff {
 public:
  // More than the samples of a family's first two dictionaries, without which short values do not
  // shrink.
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

// While a cache is about to evict keys only because values wait for the compressor, lets writers
// add one value for every two that are compressed.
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
  // At the end of each turn, and kPauseUsMax after a pause has begun.
  void update(uint64_t now_us, bool compressor_is_behind);
  bool pauses_writers() const { return paused_; }

 private:
  uint64_t debt_ = 0;  // values to be compressed before more may come
  uint64_t paused_since_us_ = 0, retry_at_us_ = 0;
  unsigned batches_ = 0;  // since the pause began
  bool paused_ = false;
};

}  // namespace quorate::storage
