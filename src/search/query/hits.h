// A *part* is the result of a Selection on one shard, as it travels to the node that was asked.
//
//   part  = hit …, the number of matches u64, with BM25STD.NORM the highest score
//   hit   = key, score, distance, sort key, the number of values, (name, value) …
//   value = 0 | 1 number | 2 string
//
// Counts are varints, strings have their size before them, and numbers are 64-bit floats. Parts
// come from other nodes, so reading a malformed one throws a Refusal. Thread: values.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "search/base/pace.h"
#include "search/base/value.h"
#include "search/query/selection.h"

namespace quorate::redis::search {

struct Hit {
  std::string key = {};
  double score = 0;
  double distance = 0;  // in a KNN query
  // The value of SORTBY, or else the distance, or else the negated score.
  Value sort_key = {};
  Row row = {};
};

// The order of results. The key breaks ties, so that pages do not overlap.
bool is_before(const Selection& selection, const Value& sort_key, std::string_view key,
               const Value& other_sort_key, std::string_view other_key);

// REQUIRES: no value of the hit is a list.
void append_hit(std::string& part, const Hit& hit);
void end_part(std::string& part, const Selection& selection, uint64_t matches, double best_score);

// Calls `visit` for the hits of all parts, in their order if the selection needs that, and without
// those of a KNN query that are not among the nearest of all parts. There may be more hits than the
// selection wants. Returns the number of matches.
uint64_t merge_parts(const Selection& selection, std::span<const std::string> parts, Pace& pace,
                     const std::function<void(Hit)>& visit);

}  // namespace quorate::redis::search
