#include "types/time_series/aggregation.h"

#include <algorithm>
#include <cmath>
#include <iterator>
#include <utility>

#include "quorate/protocol/table/command_table.h"
#include "quorate/runtime/words.h"

namespace quorate::redis::series {
namespace {

constexpr std::string_view kAggregatorNames[] = {
    "min",   "max",   "sum",   "avg",   "count", "first",    "last",     "range",
    "std.p", "std.s", "var.p", "var.s", "twa",   "countnan", "countall",
};

double area_between(Sample a, Sample b) {
  const uint64_t width = std::max(a.time, b.time) - std::min(a.time, b.time);
  return (a.value / 2 + b.value / 2) * static_cast<double>(width);
}

double variance_of(const Summary& summary, uint64_t divisor) {
  if (divisor == 0) return 0;
  const long double mean = summary.wide_sum / static_cast<long double>(summary.valid);
  const long double deviations = std::max(summary.squares - summary.wide_sum * mean, 0.0L);
  return static_cast<double>(deviations / static_cast<long double>(divisor));
}

}  // namespace

std::optional<Aggregator> aggregator_numbered(uint64_t number) {
  if (number == 0 || number > std::size(kAggregatorNames)) return std::nullopt;
  return static_cast<Aggregator>(number);
}

std::optional<Aggregator> aggregator_named(std::string_view name) {
  for (size_t i = 0; i < std::size(kAggregatorNames); ++i) {
    if (same_name(kAggregatorNames[i], name)) return aggregator_numbered(i + 1);
  }
  return std::nullopt;
}

std::string_view name_of(Aggregator aggregator) {
  return kAggregatorNames[std::to_underlying(aggregator) - 1];
}

std::string upper_name_of(Aggregator aggregator) {
  return runtime::upper_case(name_of(aggregator));
}

Bucket Buckets::at(uint64_t time) const {
  const uint64_t offset = (time % duration + duration - alignment % duration) % duration;
  return {time - std::min(time, offset), time + (duration - offset)};
}

void Summary::add(Sample sample) {
  if (std::isnan(sample.value)) {
    ++nans;
    return;
  }
  if (valid++ == 0) {
    first = last = sample;
    min = max = sample.value;
  }
  area += area_between(last, sample);
  last = sample;
  min = std::min(min, sample.value);
  max = std::max(max, sample.value);
  sum += sample.value;
  wide_sum += sample.value;
  squares += static_cast<long double>(sample.value) * sample.value;
}

bool Summary::concerns(Aggregator aggregator) const {
  if (aggregator == Aggregator::count_all) return valid + nans != 0;
  return (aggregator == Aggregator::count_nan ? nans : valid) != 0;
}

double Summary::result(Aggregator aggregator) const {
  if (aggregator == Aggregator::sum) return sum;
  if (aggregator == Aggregator::count) return static_cast<double>(valid);
  if (aggregator == Aggregator::count_nan) return static_cast<double>(nans);
  if (aggregator == Aggregator::count_all) return static_cast<double>(valid + nans);
  if (valid == 0) return kNan;
  switch (aggregator) {
    case Aggregator::min:
      return min;
    case Aggregator::max:
      return max;
    case Aggregator::first:
      return first.value;
    case Aggregator::last:
      return last.value;
    case Aggregator::range:
      return max - min;
    case Aggregator::avg:
      if (std::isfinite(sum)) return sum / static_cast<double>(valid);
      return static_cast<double>(wide_sum / static_cast<long double>(valid));
    case Aggregator::std_p:
      return std::sqrt(variance_of(*this, valid));
    case Aggregator::std_s:
      return std::sqrt(variance_of(*this, valid - 1));
    case Aggregator::var_p:
      return variance_of(*this, valid);
    case Aggregator::var_s:
      return variance_of(*this, valid - 1);
    default:
      return weighted_average({}, {});
  }
}

double Summary::weighted_average(Bucket bucket, const Neighbours& neighbours) const {
  const auto& [before, after] = neighbours;
  if (valid == 0) {
    if (!before || !after) return kNan;
    return interpolate(*before, *after, bucket.begin) / 2 +
           interpolate(*before, *after, bucket.end) / 2;
  }
  const auto [earliest, latest] = std::ranges::minmax(first, last, {}, &Sample::time);
  Sample begin = earliest, end = latest;
  if (before) begin = {bucket.begin, interpolate(*before, earliest, bucket.begin)};
  if (after) end = {bucket.end, interpolate(latest, *after, bucket.end)};
  if (begin.time == end.time) return latest.value;
  return (area_between(begin, earliest) + area + area_between(latest, end)) /
         static_cast<double>(end.time - begin.time);
}

double interpolate(Sample earlier, Sample later, uint64_t time) {
  const double part =
      static_cast<double>(time - earlier.time) / static_cast<double>(later.time - earlier.time);
  return earlier.value + (later.value - earlier.value) * part;
}

}  // namespace quorate::redis::series
