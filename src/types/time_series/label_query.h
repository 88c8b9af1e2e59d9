// LabelQuery is a parsed TS.QUERYINDEX, TS.MGET, TS.MRANGE or TS.MREVRANGE, and writes its reply.
// Thread: any; a constant query may be shared. Source: RedisTimeSeries 8.8.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "types/time_series/range_query.h"

namespace quorate::redis::series {

// What a query has found in one series.
struct Match {
  static constexpr uint64_t kLocked = 0;

  std::string name;
  Labels labels = {};
  Rows rows = {};
  uint64_t version = kLocked;  // KeySpace::version(), unless a transaction has locked the key

  std::string encode() const;
  // Returns nothing if the bytes are malformed.
  static std::optional<Match> decode(std::string_view bytes);
};

struct LabelQuery {
  enum class Kind : uint8_t { names, newest, range, reverse_range };
  struct Filter {
    std::string label;
    std::optional<std::vector<std::string>> values;  // sorted; none: any value
    bool is_negated = false;
  };

  Kind kind = Kind::names;
  RangeQuery range = {};
  std::vector<Filter> filters = {};
  bool shows_labels = false;
  std::vector<std::string> selected_labels = {};
  std::optional<std::string> group_label = {};
  Aggregator reducer = Aggregator::sum;

  // `words` follow the name of the command.
  static Parsed<LabelQuery> parse(Kind kind, Args words);

  // Every matching series has one of these labels.
  Labels required_labels() const;
  bool matches(const Labels& labels) const;
  // Returns the rows of one matching series. `open` is as for RangeQuery::run().
  Parsed<Rows> read(SeriesRef& series, std::optional<Sample> open) const;
  // REQUIRES: the matches are sorted by name.
  void write(ReplyWriter& reply, std::vector<Match> matches) const;
};

}  // namespace quorate::redis::series
