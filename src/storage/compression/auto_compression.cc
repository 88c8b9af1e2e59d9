#include "storage/compression/auto_compression.h"

#include <algorithm>
#include <bit>
#include <utility>

namespace quorate::storage {
namespace {

// Early enough for the compressor to catch up with a fast load before the cache is full.
constexpr uint64_t kShortOfMaxDivisor = 4;
constexpr uint64_t kShortOfUsableDivisor = 2;

}  // namespace

// Each start of compression walks the whole table, so there is hysteresis: memory counts as short
// until its use is a quarter below the threshold.
void MemoryPressure::update(uint64_t used_bytes, uint64_t saved_bytes, uint64_t max_bytes,
                            uint64_t usable_bytes) {
  const uint64_t threshold =
      std::min(max_bytes != 0 ? max_bytes / kShortOfMaxDivisor : UINT64_MAX,
               usable_bytes != 0 ? usable_bytes / kShortOfUsableDivisor : UINT64_MAX);
  urgent_ = used_bytes > threshold;
  short_ = used_bytes + saved_bytes > (short_ ? threshold - threshold / 4 : threshold);
}

// By Little's law, the average lifetime of a key is the time it takes to remove as many keys as
// exist. For hysteresis, turnover stays fast until the lifetime reaches twice kShortLivedUs.
void KeyTurnover::update(uint64_t now_us, uint64_t keys, uint64_t created_keys) {
  // Modulo 2^64: keys that were on disk at the start do not count as created.
  const uint64_t removed_keys = created_keys - keys;
  const auto removed =
      static_cast<int64_t>(removed_keys - std::exchange(removed_keys_, removed_keys));
  const uint64_t elapsed_us = now_us - std::exchange(since_us_, now_us);
  const bool is_catching_up = std::exchange(copied_bytes_, 0) >= kCatchUpBytes;
  if (std::exchange(was_catching_up_, is_catching_up) || is_catching_up) {
    fast_ = false;
    started_ = true;
    return;
  }
  if (!std::exchange(started_, true)) return;
  const uint64_t lifetime_us = fast_ ? 2 * kShortLivedUs : kShortLivedUs;
  fast_ = static_cast<double>(removed) * static_cast<double>(lifetime_us) >
          static_cast<double>(keys) * static_cast<double>(elapsed_us);
}

bool AttemptBackoff::should_try(size_t plain_bytes) {
  SizeClass& sizes = classes_[static_cast<size_t>(std::bit_width(plain_bytes))];
  return sizes.failed_bytes < kFailedBytesMax || ++sizes.skipped % kValuesPerProbe == 0;
}

void AttemptBackoff::note_result(size_t plain_bytes, bool shrank) {
  SizeClass& sizes = classes_[static_cast<size_t>(std::bit_width(plain_bytes))];
  sizes.failed_bytes = shrank ? 0 : sizes.failed_bytes + plain_bytes;
}

void WriteThrottle::update(uint64_t now_us, bool compressor_is_behind) {
  const bool timed_out = paused_ && now_us >= paused_since_us_ + kPauseUsMax;
  if (timed_out && batches_ < kBatchesPerPauseMin) retry_at_us_ = now_us + kRetryUs;
  if (timed_out || !compressor_is_behind || now_us < retry_at_us_) debt_ = 0;
  const bool was_paused = std::exchange(paused_, debt_ > kDebtMax);
  if (was_paused) return;
  paused_since_us_ = now_us;
  batches_ = 0;
}

bool CopyThrottle::update(bool compressor_is_behind) {
  const bool was_paused = was_paused_ || pauses_copies();
  if (!compressor_is_behind) debt_bytes_ = 0;
  was_paused_ = pauses_copies();
  return was_paused && !was_paused_;
}

}  // namespace quorate::storage
