#include "types/time_series/samples.h"

#include <algorithm>
#include <bit>
#include <cstring>

namespace quorate::redis::series {
namespace {

static_assert(std::endian::native == std::endian::little, "words are stored as they are in memory");

// The widths of a change of the interval, by the number of ones that precede it.
constexpr unsigned kDeltaWidths[] = {0, 5, 8, 11, 15, 32, 64};
constexpr unsigned kOnesMax = 6, kLeadingBits = 5, kLengthBits = 6;

uint64_t low_bits(uint64_t value, unsigned width) {
  return width == 64 ? value : value & ((uint64_t{1} << width) - 1);
}

uint64_t sign_extended(uint64_t value, unsigned width) {
  return static_cast<uint64_t>(static_cast<int64_t>(value << (64 - width)) >> (64 - width));
}

// Reads zeros beyond the end.
class BitReader {
 public:
  explicit BitReader(std::string_view bytes) : bytes_(bytes) {}

  bool has_overrun() const { return position_ > 8 * bytes_.size(); }
  uint64_t take(unsigned width) {
    if (width <= 32) return take_few(width);
    const uint64_t low = take_few(32);
    return low | take_few(width - 32) << 32;
  }

 private:
  uint64_t take_few(unsigned width) {
    const size_t at = position_ / 8;
    uint64_t word = 0;
    if (at + sizeof word <= bytes_.size()) {
      std::memcpy(&word, bytes_.data() + at, sizeof word);
    } else if (at < bytes_.size()) {
      std::memcpy(&word, bytes_.data() + at, bytes_.size() - at);
    }
    word >>= position_ % 8;
    position_ += width;
    return low_bits(word, width);
  }

  std::string_view bytes_;
  size_t position_ = 0;
};

}  // namespace

Compressor::Compressor(Sample first)
    : state_{.time = first.time, .value_bits = std::bit_cast<uint64_t>(first.value)} {}

std::string_view Compressor::bytes() const {
  return {reinterpret_cast<const char*>(words_.data()), (bits_ + 7) / 8};
}

inline void Compressor::put(uint64_t value, unsigned width) {
  value = low_bits(value, width);
  const auto used = static_cast<unsigned>(bits_ % 64);
  if (used == 0) words_.push_back(0);
  words_.back() |= value << used;
  if (used != 0 && used + width > 64) words_.push_back(value >> (64 - used));
  bits_ += width;
}

void Compressor::add(Sample sample) {
  const uint64_t delta = sample.time - state_.time, change = delta - state_.delta;
  if (change == 0) [[likely]] {
    put(0, 1);
  } else {
    unsigned ones = 1;
    while (sign_extended(change, kDeltaWidths[ones]) != change) ++ones;
    put(low_bits(UINT64_MAX, ones), std::min(ones + 1, kOnesMax));
    put(change, kDeltaWidths[ones]);
  }
  const auto value_bits = std::bit_cast<uint64_t>(sample.value);
  put_value(value_bits ^ state_.value_bits);
  state_.time = sample.time;
  state_.delta = delta;
  state_.value_bits = value_bits;
}

void Compressor::put_value(uint64_t changed) {
  if (changed == 0) return put(0, 1);
  const auto leading = static_cast<unsigned>(std::min(std::countl_zero(changed), 31));
  const auto trailing = static_cast<unsigned>(std::countr_zero(changed));
  const unsigned length = 64 - leading - trailing;
  const unsigned window = 64 - state_.leading - state_.trailing;
  if (leading >= state_.leading && trailing >= state_.trailing &&
      window <= length + kLeadingBits + kLengthBits) {
    put(0b01, 2);
    return put(changed >> state_.trailing, window);
  }
  put(0b11, 2);
  put(leading, kLeadingBits);
  put(length - 1, kLengthBits);
  put(changed >> trailing, length);
  state_.leading = leading;
  state_.trailing = trailing;
}

bool decompress(Sample first, uint64_t count, std::string_view bytes,
                std::vector<Sample>& samples) {
  if (first.time > kTimeMax) return false;
  samples.push_back(first);
  GorillaState state{.time = first.time, .value_bits = std::bit_cast<uint64_t>(first.value)};
  BitReader in(bytes);
  for (uint64_t i = 1; i < count; ++i) {
    unsigned ones = 0;
    while (ones < kOnesMax && in.take(1) != 0) ++ones;
    if (ones != 0) state.delta += sign_extended(in.take(kDeltaWidths[ones]), kDeltaWidths[ones]);
    if (state.delta == 0 || state.delta > kTimeMax - state.time) return false;
    state.time += state.delta;
    if (in.take(1) != 0) {
      if (in.take(1) != 0) {
        state.leading = static_cast<unsigned>(in.take(kLeadingBits));
        const auto length = static_cast<unsigned>(in.take(kLengthBits)) + 1;
        if (state.leading + length > 64) return false;
        state.trailing = 64 - state.leading - length;
      }
      state.value_bits ^= in.take(64 - state.leading - state.trailing) << state.trailing;
    }
    if (in.has_overrun()) return false;
    samples.push_back({state.time, std::bit_cast<double>(state.value_bits)});
  }
  return true;
}

}  // namespace quorate::redis::series
