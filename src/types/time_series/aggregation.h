// Buckets and aggregators, which range queries, GROUPBY and compaction rules share.
//
// A *valid* sample is one that is not NaN. Only the aggregators countnan and countall see the
// others. Thread: any. Source: RedisTimeSeries 8.8.
#pragma once

#include <cstdint>
#include <limits>
#include <optional>
#include <string>
#include <string_view>

#include "types/time_series/samples.h"

namespace quorate::redis::series {

inline constexpr double kNan = std::numeric_limits<double>::quiet_NaN();

// RDB files and the root of a series have these numbers.
enum class Aggregator : uint8_t {
  min = 1,
  max,
  sum,
  avg,
  count,
  first,
  last,
  range,
  std_p,
  std_s,
  var_p,
  var_s,
  twa,  // the time-weighted average
  count_nan,
  count_all,
};

std::optional<Aggregator> aggregator_named(std::string_view name);
std::optional<Aggregator> aggregator_numbered(uint64_t number);
std::string_view name_of(Aggregator aggregator);
std::string upper_name_of(Aggregator aggregator);

// Unlike in a TimeRange, `end` is excluded, and may exceed kTimeMax.
struct Bucket {
  uint64_t begin = 0, end = 0;
};

// Divides time into buckets. The first one is cut off at 0. REQUIRES: 0 < duration <= kTimeMax.
struct Buckets {
  uint64_t duration = 1, alignment = 0;

  Bucket at(uint64_t time) const;
};

// The valid samples around a bucket, between which twa interpolates.
struct Neighbours {
  std::optional<Sample> before = {}, after = {};
};

// What all aggregators need to know about the samples of a bucket.
struct Summary {
  uint64_t valid = 0, nans = 0;
  double sum = 0, min = 0, max = 0;
  long double wide_sum = 0, squares = 0;  // These do not overflow.
  Sample first = {}, last = {};           // in the order of add()
  double area = 0;                        // below the line from `first` to `last`

  // REQUIRES: the timestamps of all calls ascend, descend, or are equal.
  void add(Sample sample);
  // Whether the bucket has a sample that the aggregator sees.
  bool concerns(Aggregator aggregator) const;
  // Without such a sample, this is 0 for sums and counts, and otherwise NaN. For twa it ignores the
  // neighbours.
  double result(Aggregator aggregator) const;
  // The time-weighted average. It extends to each end of `bucket` that has a neighbour.
  double weighted_average(Bucket bucket, const Neighbours& neighbours) const;
};

// The value at `time` of the line through two samples with different timestamps.
double interpolate(Sample earlier, Sample later, uint64_t time);

}  // namespace quorate::redis::series
