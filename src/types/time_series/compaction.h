// Compaction keeps the destinations of a series' rules up to date.
//
// The *open* bucket of a rule has the newest sample of the source. A bucket is written to the
// destination when a sample arrives behind it, and again whenever its samples change.
// Thread: the shard's.
#pragma once

#include <optional>
#include <string>
#include <string_view>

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
// Writes a sample, and adds the steps that update the destinations.
void put_and_compact(SeriesRef& source, Sample sample, std::optional<Sample> newest, Links& links);
// The same for a deletion. REQUIRES: Links::require() has accepted all destinations.
void erase_and_compact(SeriesRef& source, TimeRange range, Links& links);

// Removes from the series' root, in memory, the links that do not count. Returns false if it has
// asked the other series instead, so that the step will run again.
bool verify_links(CommandContext& context, SeriesRef& series, Links& links);

StepHandler ts_createrule_step, ts_deleterule_step;
// DYN.COMPACT (merged_samples.h). It replies with OK, or with the timestamp from which to continue.
StepHandler dyn_compact_step;

}  // namespace quorate::redis::series
