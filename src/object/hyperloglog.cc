#include "quorate/object/hyperloglog.h"

#include <algorithm>
#include <bit>
#include <boost/container/small_vector.hpp>
#include <cmath>
#include <cstring>
#include <fmt/format.h>
#include <limits>

#include "quorate/object/murmur.h"

namespace quorate::object::hyperloglog {
namespace {

constexpr size_t kHeaderBytes = 16;
constexpr size_t kEncodingAt = 4;
constexpr size_t kEstimateAt = 8;
constexpr char kDense = 0;
constexpr char kSparse = 1;
constexpr char kOutOfDate = '\x80';  // The flag in the last byte of the cached estimate.

constexpr unsigned kIndexBits = 14;
constexpr unsigned kRankBits = 64 - kIndexBits;  // The bits of a hash that determine the rank.
constexpr uint8_t kRankMax = kRankBits + 1;

// Four registers share three bytes.
constexpr size_t kDenseBytes = kHeaderBytes + kRegisters / 4 * 3;
// This is the default of Redis's hll-sparse-max-bytes.
constexpr size_t kSparseBytesMax = 3000;
constexpr uint8_t kSparseRankMax = 32;
constexpr size_t kShortZerosMax = 64;
constexpr size_t kRanksMax = 4;

// ---- elements

uint64_t hash_of(std::string_view element) {
  constexpr uint64_t kSeed = 0xadc83b19;
  return murmur64(element, kSeed);
}

struct Place {
  uint16_t index;
  uint8_t rank;
};
using Places = boost::container::small_vector<Place, 16>;

Place place_of(std::string_view element) {
  const uint64_t hash = hash_of(element);
  const uint64_t rest = hash >> kIndexBits | uint64_t{1} << kRankBits;
  return {static_cast<uint16_t>(hash % kRegisters),
          static_cast<uint8_t>(std::countr_zero(rest) + 1)};
}

// ---- dense

size_t group_at(size_t index) { return kHeaderBytes + index / 4 * 3; }
unsigned shift_of(size_t index) { return static_cast<unsigned>(index % 4 * 6); }

uint32_t load_group(std::string_view value, size_t at) {
  const auto byte = [&](size_t i) { return uint32_t{static_cast<uint8_t>(value[at + i])}; };
  return byte(0) | byte(1) << 8 | byte(2) << 16;
}

uint8_t dense_rank(std::string_view value, size_t index) {
  return load_group(value, group_at(index)) >> shift_of(index) & 63;
}

void set_dense_rank(std::string& value, size_t index, uint8_t rank) {
  const size_t at = group_at(index);
  uint32_t group = load_group(value, at);
  group &= ~(uint32_t{63} << shift_of(index));
  group |= uint32_t{rank} << shift_of(index);
  for (size_t i = 0; i < 3; ++i) value[at + i] = static_cast<char>(group >> 8 * i);
}

// ---- sparse

struct Run {
  uint8_t rank;
  size_t size;
  size_t bytes;  // The size of the run's encoding.
};

// REQUIRES: `at` is in the value.
Run run_at(std::string_view value, size_t at) {
  const auto first = static_cast<uint8_t>(value[at]);
  if ((first & 0x80) != 0) {
    return {static_cast<uint8_t>((first >> 2 & 31) + 1), (first & 3u) + 1, 1};
  }
  if ((first & 0x40) == 0) return {0, first + 1u, 1};
  const uint8_t second = at + 1 < value.size() ? static_cast<uint8_t>(value[at + 1]) : 0;
  return {0, ((first & 63u) << 8 | second) + 1, 2};
}

// Calls visit(first register, rank, how many) for all registers in their order.
template <class Visit>
void visit_runs(std::string_view value, Visit&& visit) {
  if (is_dense(value)) {
    for (size_t index = 0; index < kRegisters; ++index) visit(index, dense_rank(value, index), 1);
    return;
  }
  size_t index = 0;
  for (size_t at = kHeaderBytes; at < value.size();) {
    const Run run = run_at(value, at);
    visit(index, run.rank, run.size);
    index += run.size;
    at += run.bytes;
  }
}

// Builds the sparse encoding, with runs that are as long as possible.
class SparseWriter {
 public:
  void add(uint8_t rank, size_t size) {
    if (size == 0) return;
    if (rank != rank_) flush();
    rank_ = rank;
    size_ += size;
  }
  // Returns nothing if the registers do not fit in the sparse encoding.
  std::optional<std::string> finish() {
    flush();
    if (!fits_ || value_.size() > kSparseBytesMax) return std::nullopt;
    return std::move(value_);
  }

 private:
  void flush() {
    fits_ = fits_ && rank_ <= kSparseRankMax;
    while (size_ > 0) {
      const size_t part = std::min(size_, rank_ == 0 ? kRegisters : kRanksMax);
      size_ -= part;
      const auto more = static_cast<unsigned>(part - 1);
      if (rank_ != 0) {
        put(0x80u | (rank_ - 1u) << 2 | more);
      } else if (part <= kShortZerosMax) {
        put(more);
      } else {
        put(0x40u | more >> 8);
        put(more & 0xFFu);
      }
    }
  }
  void put(unsigned byte) { value_ += static_cast<char>(byte); }

  std::string value_{kEmpty.substr(0, kHeaderBytes)};
  uint8_t rank_ = 0;
  size_t size_ = 0;
  bool fits_ = true;
};

std::optional<std::string> with_dense(std::string_view value, const Places& places) {
  std::string after;
  for (const Place& place : places) {
    if (dense_rank(after.empty() ? value : after, place.index) >= place.rank) continue;
    if (after.empty()) after = value;
    set_dense_rank(after, place.index, place.rank);
  }
  if (after.empty()) return std::nullopt;
  after[kEstimateAt + 7] = kOutOfDate;
  return after;
}

std::optional<std::string> with_sparse(std::string_view value, Places& places) {
  // For each register the highest rank comes first, so the others change nothing.
  std::ranges::sort(places, [](const Place& a, const Place& b) {
    return a.index != b.index ? a.index < b.index : a.rank > b.rank;
  });
  SparseWriter writer;
  bool changes = false;
  auto next = places.begin();
  visit_runs(value, [&](size_t index, uint8_t rank, size_t size) {
    const size_t end = index + size;
    for (; next != places.end() && next->index < end; ++next) {
      if (next->index < index || next->rank <= rank) continue;
      writer.add(rank, next->index - index);
      writer.add(next->rank, 1);
      index = next->index + 1u;
      changes = true;
    }
    writer.add(rank, end - index);
  });
  if (!changes) return std::nullopt;
  if (auto after = writer.finish()) return after;
  Registers registers{};
  merge(registers, value);
  for (const Place& place : places) {
    registers[place.index] = std::max(registers[place.index], place.rank);
  }
  return encode(registers, Encoding::dense);
}

// ---- the estimate

using Histogram = std::array<uint32_t, 64>;  // registers by rank

// Ertl's sigma function, applied to the fraction of registers that are 0.
double sigma(double share) {
  if (share == 1) return std::numeric_limits<double>::infinity();
  double sum = share;
  for (double factor = 1, before = -1; sum != before; factor += factor) {
    share *= share;
    before = sum;
    sum += share * factor;
  }
  return sum;
}

// Ertl's tau function, applied to the fraction of registers below the highest rank.
double tau(double share) {
  if (share == 0 || share == 1) return 0;
  double sum = 1 - share;
  for (double factor = 0.5, before = -1; sum != before; factor *= 0.5) {
    share = std::sqrt(share);
    before = sum;
    sum -= (1 - share) * (1 - share) * factor;
  }
  return sum / 3;
}

uint64_t estimate(const Histogram& ranks) {
  constexpr double kAll = kRegisters;
  constexpr double kAlpha = 0.721347520444481703680;  // 1 / (2 ln 2)
  double sum = kAll * tau((kAll - ranks[kRankMax]) / kAll);
  for (size_t rank = kRankBits; rank > 0; --rank) sum = (sum + ranks[rank]) * 0.5;
  sum += kAll * sigma(ranks[0] / kAll);
  return static_cast<uint64_t>(std::llround(kAlpha * kAll * kAll / sum));
}

}  // namespace

bool has_header(std::string_view value) {
  if (value.size() < kHeaderBytes || !value.starts_with("HYLL")) return false;
  const char encoding = value[kEncodingAt];
  return encoding == kSparse || (encoding == kDense && value.size() == kDenseBytes);
}

bool is_dense(std::string_view value) { return value[kEncodingAt] == kDense; }

bool is_intact(std::string_view value) {
  if (is_dense(value)) return true;
  size_t registers = 0;
  size_t at = kHeaderBytes;
  while (at < value.size()) {
    const Run run = run_at(value, at);
    registers += run.size;
    at += run.bytes;
  }
  return registers == kRegisters && at == value.size();
}

std::optional<std::string> with(std::string_view value,
                                std::span<const std::string_view> elements) {
  Places places;
  for (const std::string_view element : elements) places.push_back(place_of(element));
  return is_dense(value) ? with_dense(value, places) : with_sparse(value, places);
}

void merge(Registers& registers, std::string_view value) {
  visit_runs(value, [&](size_t index, uint8_t rank, size_t size) {
    for (const size_t end = index + size; index < end; ++index) {
      registers[index] = std::max(registers[index], rank);
    }
  });
}

std::string encode(const Registers& registers, Encoding encoding) {
  if (encoding == Encoding::smaller) {
    SparseWriter writer;
    for (const uint8_t rank : registers) writer.add(rank, 1);
    if (auto value = writer.finish()) return *std::move(value);
  }
  std::string value(kEmpty.substr(0, kHeaderBytes));
  value[kEncodingAt] = kDense;
  value.resize(kDenseBytes);
  for (size_t index = 0; index < kRegisters; ++index) {
    set_dense_rank(value, index, registers[index]);
  }
  return value;
}

uint64_t estimate(std::string_view value) {
  if ((value[kEstimateAt + 7] & kOutOfDate) == 0) {
    uint64_t last = 0;
    std::memcpy(&last, value.data() + kEstimateAt, sizeof(last));
    return last;
  }
  Histogram ranks{};
  visit_runs(value, [&](size_t, uint8_t rank, size_t size) {
    ranks[rank] += static_cast<uint32_t>(size);
  });
  return estimate(ranks);
}

uint64_t estimate(const Registers& registers) {
  Histogram ranks{};
  for (const uint8_t rank : registers) ++ranks[rank];
  return estimate(ranks);
}

std::string describe_runs(std::string_view value) {
  std::string text;
  for (size_t at = kHeaderBytes; at < value.size();) {
    const Run run = run_at(value, at);
    at += run.bytes;
    if (run.rank != 0) {
      text += fmt::format("v:{},{} ", run.rank, run.size);
    } else {
      text += fmt::format("{}:{} ", run.bytes == 2 ? 'Z' : 'z', run.size);
    }
  }
  if (!text.empty()) text.pop_back();
  return text;
}

}  // namespace quorate::object::hyperloglog
