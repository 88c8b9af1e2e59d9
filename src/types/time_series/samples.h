// The samples of a time series, and their compression (Pelkonen et al. 2015, "Gorilla") with the
// bit layout of RedisTimeSeries, so that one codec serves both storage and RDB files.
//
// Timestamps are at most kTimeMax. Thread: any.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace quorate::redis::series {

inline constexpr uint64_t kTimeMax = INT64_MAX;

struct Sample {
  uint64_t time = 0;
  double value = 0;
};

// A range of timestamps that includes both ends.
struct TimeRange {
  uint64_t from = 0, to = kTimeMax;

  bool contains(uint64_t time) const { return from <= time && time <= to; }
};

enum class Direction : uint8_t { forward, backward };

// What compressing and decompressing know about the previous sample.
struct GorillaState {
  uint64_t time = 0, delta = 0, value_bits = 0;
  unsigned leading = 32, trailing = 32;  // the zeros around the last window of changed bits
};

// Compresses the samples that follow a first one, which it does not store.
class Compressor {
 public:
  static constexpr size_t kSampleBitsMax = 6 + 64 + 13 + 64;

  explicit Compressor(Sample first);
  // REQUIRES: the sample is later than the previous one.
  void add(Sample sample);

  size_t bits() const { return bits_; }
  // The view has whole bytes.
  std::string_view bytes() const;
  const GorillaState& state() const { return state_; }

 private:
  void put(uint64_t value, unsigned width);
  void put_value(uint64_t changed);

  GorillaState state_;
  std::vector<uint64_t> words_;
  size_t bits_ = 0;
};

// Appends `first` and the `count` - 1 samples that `bytes` has. Returns false if the bytes are too
// few or the timestamps do not ascend. The samples before the fault are then appended.
bool decompress(Sample first, uint64_t count, std::string_view bytes, std::vector<Sample>& samples);

}  // namespace quorate::redis::series
