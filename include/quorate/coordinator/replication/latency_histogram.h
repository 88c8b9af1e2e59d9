// LatencyHistogram is a log-linear histogram of durations, with eight buckets per power of two.
//
// A percentile is at most 1/8 above the true value, and never below it. The size is fixed, so
// recording does not allocate. Thread: any one. Units: microseconds, up to 2^32 (71 minutes);
// longer durations count as that.
#pragma once

#include <algorithm>
#include <array>
#include <bit>
#include <cmath>
#include <cstddef>
#include <cstdint>

namespace quorate::coordinator {

class LatencyHistogram {
 public:
  void record(uint64_t us, uint64_t times = 1) {
    counts_[bucket_of(std::min(us, kMaxUs))] += times;
    total_ += times;
    sum_us_ += us * times;
  }
  void add(const LatencyHistogram& other) {
    for (size_t i = 0; i < counts_.size(); ++i) counts_[i] += other.counts_[i];
    total_ += other.total_;
    sum_us_ += other.sum_us_;
  }

  uint64_t total() const { return total_; }
  uint64_t sum_us() const { return sum_us_; }
  // Returns how many values are less than 2^bits.
  uint64_t below_power(int bits) const {
    uint64_t count = 0;
    for (size_t i = 0; i < counts_.size() && last_of(i) < uint64_t{1} << bits; ++i) {
      count += counts_[i];
    }
    return count;
  }
  // The least bound that `fraction` (0 to 1) of the values do not exceed; 0 if there are none.
  uint64_t percentile_us(double fraction) const {
    const auto wanted = static_cast<uint64_t>(std::ceil(fraction * static_cast<double>(total_)));
    uint64_t seen = 0;
    for (size_t i = 0; i < counts_.size(); ++i) {
      seen += counts_[i];
      if (seen > 0 && seen >= wanted) return last_of(i);
    }
    return 0;
  }

 private:
  static constexpr int kSubBits = 3;
  static constexpr uint64_t kSub = uint64_t{1} << kSubBits;
  static constexpr int kBits = 32;
  static constexpr uint64_t kMaxUs = (uint64_t{1} << kBits) - 1;

  // Values below 8 have a bucket each. Above, the highest four bits of a value select its bucket.
  static size_t bucket_of(uint64_t us) {
    if (us < kSub) return static_cast<size_t>(us);
    const int shift = std::bit_width(us) - 1 - kSubBits;
    return static_cast<size_t>((static_cast<uint64_t>(shift) + 1) * kSub + ((us >> shift) - kSub));
  }
  static uint64_t last_of(size_t bucket) {
    if (bucket < kSub) return bucket;
    const uint64_t shift = bucket / kSub - 1;
    return ((bucket % kSub + kSub + 1) << shift) - 1;
  }

  std::array<uint64_t, (kBits - kSubBits + 1) * kSub> counts_{};
  uint64_t total_ = 0, sum_us_ = 0;
};

}  // namespace quorate::coordinator
