#include "types/time_series/range_query.h"

#include <algorithm>
#include <cmath>

#include "quorate/engine/arguments.h"
#include "quorate/object/counter.h"
#include "quorate/object/score.h"
#include "quorate/protocol/table/command_table.h"

#include "types/command_parts.h"

namespace quorate::redis::series {
namespace {

constexpr size_t kAggregatorsMax = 16;
constexpr size_t kVisitedSamplesMax = 25'000'000;  // They occupy the shard for about a second.

void write_row(ReplyWriter& reply, const Rows& rows, size_t row) {
  const size_t width = rows.values.size() / rows.times.size();
  reply.array(1 + width);
  reply.integer(static_cast<int64_t>(rows.times[row]));
  for (const double value : std::span(rows.values).subspan(row * width, width)) {
    char text[object::kDoubleBytesMax];
    if (reply.resp3()) {
      reply.double_(std::isnan(value) ? kNan : value);
    } else if (std::isnan(value)) {
      reply.simple("NaN");
    } else {
      reply.simple({text, object::format_double(value, text)});
    }
  }
}

// The functions that fill a RangeQuery return an error, which is empty if there is none.
ParseError parse_sample_filters(Args options, RangeQuery& query) {
  if (const auto rest = after(options, "FILTER_BY_TS")) {
    for (const std::string_view word : *rest) {
      const auto time = parse_time(word);
      if (!time) break;
      query.times.push_back(*time);
    }
    if (query.times.empty()) return "ERR TSDB: FILTER_BY_TS one or more arguments are missing";
    std::ranges::sort(query.times);
  }
  if (const auto rest = after(options, "FILTER_BY_VALUE")) {
    if (rest->size() < 2) return "ERR TSDB: FILTER_BY_VALUE one or more arguments are missing";
    const auto bound = [](std::string_view word) -> std::optional<double> {
      if (const auto value = parse_value(word)) return value;
      if (const auto wide = parse_float(word)) return static_cast<double>(*wide);
      return std::nullopt;
    };
    const auto min = bound((*rest)[0]), max = bound((*rest)[1]);
    if (!min) return "ERR TSDB: Couldn't parse MIN";
    if (!max) return "ERR TSDB: Couldn't parse MAX";
    query.values = {*min, *max};
  }
  if (const auto rest = after(options, "COUNT"); rest && query.count == UINT64_MAX) {
    if (rest->empty()) return "ERR TSDB: COUNT argument is missing";
    const auto count = object::parse_integer(rest->front());
    if (!count) return "ERR TSDB: Couldn't parse COUNT";
    if (*count <= 0) return "ERR TSDB: Invalid COUNT value";
    query.count = static_cast<uint64_t>(*count);
  }
  return {};
}

bool is_word(std::string_view word, std::string_view name, std::string_view sign) {
  return same_name(word, name) || word == sign;
}

ParseError parse_alignment(Args words, RangeQuery& query) {
  const auto rest = after(words, "ALIGN");
  if (!rest) return {};
  if (rest->empty()) return kWrongArity;
  if (query.aggregators.empty())
    return "ERR TSDB: ALIGN parameter can only be used with AGGREGATION";
  std::optional<uint64_t> alignment = parse_time(rest->front());
  if (is_word(rest->front(), "START", "-")) {
    if (words[0] == "-")
      return "ERR TSDB: start alignment can only be used with explicit start timestamp";
    alignment = query.range.from;
  } else if (is_word(rest->front(), "END", "+")) {
    if (words[1] == "+")
      return "ERR TSDB: end alignment can only be used with explicit end timestamp";
    alignment = query.range.to;
  }
  if (!alignment) return "ERR TSDB: unknown ALIGN parameter";
  query.buckets.alignment = *alignment;
  return {};
}

// `earlier` and `later` are the words around the aggregation.
ParseError parse_bucket_options(Args earlier, Args later, RangeQuery& query) {
  if (after(earlier, "EMPTY"))
    return "ERR TSDB: EMPTY flag should be the 3rd or 5th flag after AGGREGATION flag";
  if (after(earlier, "BUCKETTIMESTAMP"))
    return "ERR TSDB: BUCKETTIMESTAMP flag should be the 3rd or 4th flag after AGGREGATION flag";
  query.reports_empty = after(later, "EMPTY").has_value();
  const auto rest = after(later, "BUCKETTIMESTAMP");
  if (!rest) return {};
  if (rest->empty()) return kWrongArity;
  const std::string_view word = rest->front();
  if (is_word(word, "END", "+") || same_name(word, "HIGH")) {
    query.reported_offset = query.buckets.duration;
  } else if (is_word(word, "MID", "~")) {
    query.reported_offset = query.buckets.duration / 2;
  } else if (!is_word(word, "START", "-") && !same_name(word, "LOW")) {
    return "ERR TSDB: unknown BUCKETTIMESTAMP parameter";
  }
  return {};
}

// Turns samples, in the order of the query, into one row for each bucket.
class BucketRows {
 public:
  BucketRows(const RangeQuery& query, SeriesRef& series, TimeRange retained, Rows& rows)
      : query_(query), series_(series), retained_(retained), rows_(rows) {
    has_twa_ = std::ranges::count(query.aggregators, Aggregator::twa) != 0;
    // twa also has a value for empty buckets at the ends of the range, if samples surround them.
    if (has_twa_ && query.reports_empty && continues(!ascends()))
      unreported_ = query.buckets.at(ascends() ? query.range.from : query.range.to);
  }

  void add(Sample sample) {
    if (!open_ || sample.time < open_->begin || sample.time >= open_->end) {
      const Bucket next = query_.buckets.at(sample.time);
      if (open_) {
        close(std::isnan(sample.value) ? std::nullopt : std::optional(sample));
      } else if (has_twa_) {
        behind_ = beyond(next, !ascends());
      }
      while (unreported_ && unreported_->begin != next.begin && !is_full()) report_empty();
      open_ = next;
    }
    summary_.add(sample);
  }
  void finish() {
    if (open_) close(has_twa_ ? beyond(*open_, ascends()) : std::nullopt);
    if (!has_twa_ || !continues(ascends())) return;
    while (unreported_ && !is_full()) report_empty();
  }
  bool is_full() const {
    return rows_.times.size() >= query_.count || rows_.values.size() > kResultValuesMax;
  }

 private:
  bool ascends() const { return query_.direction == Direction::forward; }

  // Whether a valid sample lies after the last bucket of the range, or before the first.
  bool continues(bool is_later) {
    const Bucket edge = query_.buckets.at(is_later ? query_.range.to : query_.range.from);
    return nearest_valid(edge, is_later).has_value();
  }

  // Returns the nearest valid sample after or before the part of the bucket that is in the range.
  std::optional<Sample> beyond(Bucket bucket, bool is_later) {
    return nearest_valid(
        {std::max(bucket.begin, query_.range.from), std::min(bucket.end, query_.range.to + 1)},
        is_later);
  }

  std::optional<Sample> nearest_valid(Bucket bucket, bool is_later) {
    TimeRange rest{std::max(bucket.end, retained_.from), kTimeMax};
    if (!is_later && bucket.begin == 0) return std::nullopt;
    if (!is_later) rest = {retained_.from, bucket.begin - 1};
    for (;;) {
      const auto sample =
          series_.first_in(rest, is_later ? Direction::forward : Direction::backward);
      if (!sample || !std::isnan(sample->value)) return sample;
      if (is_later) {
        rest.from = sample->time + 1;
      } else if (sample->time == 0) {
        return std::nullopt;
      } else {
        rest.to = sample->time - 1;
      }
    }
  }

  void close(std::optional<Sample> ahead) {
    const auto sees = [this](Aggregator aggregator) { return summary_.concerns(aggregator); };
    if (!is_full() && (query_.reports_empty || std::ranges::any_of(query_.aggregators, sees)))
      report(*open_, summary_, ascends() ? Neighbours{behind_, ahead} : Neighbours{ahead, behind_});
    behind_ = summary_.valid == 0 ? std::nullopt : std::optional(summary_.last);
    summary_ = {};
  }

  void report_empty() { report(*unreported_, {}, {}); }

  void report(Bucket bucket, const Summary& summary, Neighbours neighbours) {
    const Bucket part{std::max(bucket.begin, query_.range.from),
                      std::min(bucket.end, query_.range.to)};
    if (summary.valid != 0) {
      last_value_ = summary.last.value;
    } else if (has_twa_) {
      const bool is_known = gap_ && (!gap_->before || gap_->before->time < part.begin) &&
                            (!gap_->after || gap_->after->time >= part.end);
      if (!is_known) gap_ = Neighbours{beyond(bucket, false), beyond(bucket, true)};
      neighbours = *gap_;
    }
    rows_.times.push_back(std::min(bucket.begin + query_.reported_offset, kTimeMax));
    for (const Aggregator aggregator : query_.aggregators) {
      if (aggregator == Aggregator::twa) {
        rows_.values.push_back(summary.weighted_average(part, neighbours));
      } else {
        rows_.values.push_back(aggregator == Aggregator::last ? last_value_
                                                              : summary.result(aggregator));
      }
    }
    unreported_.reset();
    const bool is_last = ascends() ? bucket.end > query_.range.to : part.begin == query_.range.from;
    if (query_.reports_empty && !is_last)
      unreported_ = query_.buckets.at(ascends() ? bucket.end : bucket.begin - 1);
  }

  const RangeQuery& query_;
  SeriesRef& series_;
  const TimeRange retained_;
  Rows& rows_;
  bool has_twa_ = false;
  std::optional<Bucket> open_;
  Summary summary_;                   // the summary of the samples in open_
  std::optional<Bucket> unreported_;  // with EMPTY, the bucket behind the last row
  std::optional<Sample> behind_;      // the last valid sample of the bucket before open_
  std::optional<Neighbours> gap_;     // the samples around the last bucket with no valid one
  double last_value_ = kNan;          // An empty bucket repeats it.
};

}  // namespace

void write_labels(ReplyWriter& reply, const Labels& labels) {
  reply_map_or_array(reply, labels.size());
  for (const auto& [name, value] : labels) {
    if (!reply.resp3()) reply.array(2);
    reply.bulk(name);
    if (value.empty()) {
      reply.null();
    } else {
      reply.bulk(value);
    }
  }
}

void Rows::write(ReplyWriter& reply) const {
  reply.array(times.size());
  for (size_t row = 0; row < times.size(); ++row) write_row(reply, *this, row);
}

void Rows::write_one(ReplyWriter& reply) const {
  if (times.empty()) return reply.array(0);
  write_row(reply, *this, 0);
}

Parsed<std::pair<std::vector<Aggregator>, uint64_t>> parse_aggregation(Args words) {
  const auto duration = words.size() < 2 ? std::nullopt : object::parse_integer(words[1]);
  if (!duration) return std::unexpected("ERR TSDB: Couldn't parse AGGREGATION");
  std::vector<Aggregator> aggregators;
  for (size_t at = 0; at <= words[0].size();) {
    const std::string_view name = words[0].substr(at, words[0].find(',', at) - at);
    if (name.empty()) return std::unexpected("ERR TSDB: Empty aggregation type in list");
    const auto aggregator = aggregator_named(name);
    if (!aggregator) return std::unexpected("ERR TSDB: Unknown aggregation type");
    if (aggregators.size() == kAggregatorsMax)
      return std::unexpected("ERR TSDB: Too many aggregation types");
    aggregators.push_back(*aggregator);
    at += name.size() + 1;
  }
  if (*duration <= 0) return std::unexpected("ERR TSDB: bucketDuration must be greater than zero");
  return std::pair(std::move(aggregators), static_cast<uint64_t>(*duration));
}

Parsed<RangeQuery> RangeQuery::parse(Args words, Direction direction) {
  const auto range = parse_time_range(words[0], words[1]);
  if (!range) return std::unexpected(range.error());
  RangeQuery query{.direction = direction, .range = *range};
  query.wants_latest = after(words, "LATEST").has_value();
  // The name of an aggregator must not be taken for the option COUNT.
  const Args earlier = before(words, "AGGREGATION");
  ParseError error = parse_sample_filters(earlier, query);
  if (const auto rest = after(words, "AGGREGATION"); rest && error.empty()) {
    auto aggregation = parse_aggregation(*rest);
    if (!aggregation) return std::unexpected(aggregation.error());
    query.aggregators = std::move(aggregation->first);
    query.buckets.duration = aggregation->second;
    error = parse_sample_filters(rest->subspan(2), query);
    if (error.empty()) error = parse_bucket_options(earlier, rest->subspan(2), query);
  }
  if (error.empty()) error = parse_alignment(words, query);
  if (!error.empty()) return std::unexpected(error);
  return query;
}

RangeQuery RangeQuery::newest(bool wants_latest) {
  return {.direction = Direction::backward, .wants_latest = wants_latest, .count = 1};
}

Parsed<Rows> RangeQuery::run(SeriesRef& series, std::optional<Sample> open) const {
  Rows rows;
  if (range.from > range.to) return rows;
  const TimeRange retained = series.retained();
  BucketRows bucket_rows(*this, series, retained, rows);
  const auto add = [&](Sample sample) {
    const bool is_in_range =
        !values || (sample.value >= values->first && sample.value <= values->second);
    if (!is_in_range) return true;
    if (!times.empty() && !std::ranges::binary_search(times, sample.time)) return true;
    if (aggregators.empty()) {
      rows.add(sample);
    } else {
      bucket_rows.add(sample);
    }
    return !bucket_rows.is_full();
  };
  TimeRange read{std::max(range.from, retained.from), range.to};
  if (!times.empty()) read = {std::max(read.from, times.front()), std::min(read.to, times.back())};
  // Most queries for the newest sample need no chunk.
  if (direction == Direction::backward && count == 1 && read.to == kTimeMax && !values &&
      aggregators.empty() && times.empty()) {
    read.from = std::max(read.from, series.newest().value_or(Sample()).time);
  }
  if (open && !range.contains(open->time)) open.reset();
  size_t visited = 0;
  series.visit(read, direction, [&](Sample sample) {
    if (++visited > kVisitedSamplesMax) return false;
    if (open &&
        (direction == Direction::forward ? sample.time >= open->time : sample.time <= open->time)) {
      const Sample latest = *std::exchange(open, std::nullopt);
      if (!add(latest)) return false;
      if (latest.time == sample.time) return true;
    }
    return add(sample);
  });
  if (visited > kVisitedSamplesMax)
    return std::unexpected("ERR TSDB: the range has more than 25000000 samples");
  if (open && !bucket_rows.is_full()) add(*open);
  bucket_rows.finish();
  if (rows.values.size() > kResultValuesMax) return std::unexpected(kResultTooLarge);
  return rows;
}

}  // namespace quorate::redis::series
