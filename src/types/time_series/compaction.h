// Compaction keeps the destinations of a series' rules up to date.
//
// The *open* bucket of a rule has the newest sample of the source. A bucket is written to the
// destination when a sample arrives behind it, and again whenever its samples change.
// Thread: the shard's.
#pragma once

#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>

#include "types/time_series/links.h"
#include "types/time_series/series_ref.h"

namespace quorate::redis::series {

// Returns what a rule knows about a bucket that has not been closed before.
Summary summary_of_open(SeriesRef& source, const Rule& rule, Bucket bucket);
// Returns the valid sample that directly precedes the bucket.
std::optional<Sample> sample_before(SeriesRef& source, Bucket bucket);
// Returns the open bucket of the rule for that destination, as encoded by encode_sample().
std::string open_bucket(SeriesRef& source, std::string_view destination);
std::string encode_sample(Sample sample);
std::optional<Sample> decode_sample(std::string_view bytes);

// Calls Links::require() if a sample at `time` may change a destination.
bool require_destinations(SeriesRef& source, uint64_t time, Links& links);
// The closed buckets of one series that have got late samples, each as its beginning and
// the index of its rule. A command collects them, so that it computes each only once.
using StaleBuckets = std::set<std::pair<uint64_t, size_t>>;
// Writes a sample, and adds the steps that update the destinations, except for what it adds to
// `stale`. The command must end with recompute_stale().
void put_and_compact(SeriesRef& source, Sample sample, std::optional<Sample> newest,
                     StaleBuckets& stale, Links& links);
// Removes the buckets that begin before `until`, and adds the steps that update their destinations.
void recompute_stale(SeriesRef& source, StaleBuckets& stale, Links& links,
                     uint64_t until = UINT64_MAX);
// Erases the range, and updates the destinations. REQUIRES: Links::require() has accepted all
// destinations.
void erase_and_compact(SeriesRef& source, TimeRange range, Links& links);

// Removes from the series' root, in memory, the links that do not count. Returns false if it has
// asked the other series instead, so that the step will run again.
bool verify_links(CommandContext& context, SeriesRef& series, Links& links);

StepHandler ts_createrule_step, ts_deleterule_step;
// DYN.COMPACT (merged_samples.h). It replies with OK, or with the timestamp from which to continue.
StepHandler dyn_compact_step;

}  // namespace quorate::redis::series
