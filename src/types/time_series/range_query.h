// RangeQuery selects and aggregates the samples of one series, for TS.RANGE and its relatives.
// Thread: the shard's. Source: RedisTimeSeries 8.8.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string_view>
#include <utility>
#include <vector>

#include "quorate/protocol/resp/reply_writer.h"

#include "types/time_series/series_options.h"
#include "types/time_series/series_ref.h"

// The arguments that RangeQuery::parse() reads, for CommandSpec::syntax.
#define QUORATE_RANGE_OPTIONS                                                     \
  "from to LATEST? FILTER_BY_TS=timestamp:integer?* "                             \
  "FILTER_BY_VALUE=values(min:double max:double)? COUNT=count:integer? "          \
  "ALIGN=alignment? AGGREGATION=aggregation(aggregators bucket-duration:integer " \
  "BUCKETTIMESTAMP=bucket-timestamp? EMPTY?)?"

namespace quorate::redis::series {

inline constexpr size_t kResultValuesMax = 10'000'000;
inline constexpr std::string_view kResultTooLarge =
    "ERR TSDB: the result would have more than 10000000 values";

// Each row has a timestamp and the same number of values.
struct Rows {
  std::vector<uint64_t> times = {};
  std::vector<double> values = {};

  void add(Sample sample) {
    times.push_back(sample.time);
    values.push_back(sample.value);
  }
  void write(ReplyWriter& reply) const;
  // Writes the only row, or an empty array.
  void write_one(ReplyWriter& reply) const;
};

// An empty value is written as null.
void write_labels(ReplyWriter& reply, const Labels& labels);

struct RangeQuery {
  Direction direction = Direction::forward;
  TimeRange range = {};
  bool wants_latest = false;
  std::vector<uint64_t> times = {};  // FILTER_BY_TS, sorted; empty: all
  std::optional<std::pair<double, double>> values = {};
  uint64_t count = UINT64_MAX;
  std::vector<Aggregator> aggregators = {};  // empty: the samples themselves
  Buckets buckets = {};
  uint64_t reported_offset = 0;  // from the beginning of a bucket (BUCKETTIMESTAMP)
  bool reports_empty = false;

  // `words` begin with the two timestamps.
  static Parsed<RangeQuery> parse(Args words, Direction direction);
  // The query of TS.GET and TS.MGET.
  static RangeQuery newest(bool wants_latest);

  // `open` is the open bucket of the series' source, which counts as one of its samples.
  Parsed<Rows> run(SeriesRef& series, std::optional<Sample> open) const;
};

// Parses the aggregators and the bucket duration, which follow the keyword AGGREGATION.
Parsed<std::pair<std::vector<Aggregator>, uint64_t>> parse_aggregation(Args words);

}  // namespace quorate::redis::series
