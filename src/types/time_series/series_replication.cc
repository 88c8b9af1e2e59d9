// Builds the commands that send the changes of a time series to Redis replicas.
//
// The replica gets the current samples of each time range whose parts have changed. A change of
// the settings or the labels sends the whole series.
#include <algorithm>
#include <cmath>
#include <optional>
#include <string>
#include <vector>

#include "quorate/object/score.h"
#include "quorate/psync/master/replica_ops.h"

#include "types/time_series/series_ref.h"
#include "types/time_series/series_type.h"

namespace quorate::redis::series {
namespace {

std::string text_of_value(double value) {
  char text[object::kDoubleBytesMax];
  return {text, object::format_double(value, text)};
}

// Returns the time ranges in order, or nothing if more than samples have changed. A chunk that
// this node has closed has only samples that were loose before.
std::optional<std::vector<TimeRange>> changed_times(const KeyChanges& changes, bool has_deletion) {
  std::vector<TimeRange> all, merged;
  for (const auto& [id, had] : changes.elements) {
    if (storage::Collection::is_expiry(id) || id == SeriesRef::kDeletionId) continue;
    const std::optional<Chunk> chunk = Chunk::named(std::string_view(id).substr(1));
    if (!chunk) return std::nullopt;
    if (has_deletion || chunk->is_loose() || chunk->has_mark()) all.push_back(chunk->span);
  }
  std::ranges::sort(all, {}, &TimeRange::from);
  for (const TimeRange range : all) {
    if (merged.empty() || merged.back().to < range.from) merged.push_back(range);
    merged.back().to = std::max(merged.back().to, range.to);
  }
  return merged;
}

bool write_series_changes(const ReplicaCopy& copy, const KeyChanges& changes,
                          const TransferCursor* /*until*/) {
  SeriesRef series(copy.space, copy.key);
  const Root& root = series.root();
  const bool has_deletion = changes.elements.contains(SeriesRef::kDeletionId);
  const auto ranges = changed_times(changes, has_deletion);
  // With a retention, the replica may refuse a deletion, or lack samples that it uncovers.
  if (!ranges || (has_deletion && root.retention_ms != 0)) return false;
  const bool ignores = root.ignored_time_ms != 0 || root.ignored_difference != 0;
  const uint64_t retained_from = series.retained().from;
  KeyCommands commands;
  bool is_finite = true;  // TS.ADD refuses what an overflow has left.
  if (ignores) commands.add({"TS.ALTER", copy.name, "IGNORE", "0", "0"});
  for (const TimeRange range : *ranges) {
    if (has_deletion)
      commands.add({"TS.DEL", copy.name, std::to_string(range.from), std::to_string(range.to)});
    series.visit({std::max(range.from, retained_from), range.to}, Direction::forward,
                 [&](Sample sample) {
                   commands.add({"TS.ADD", copy.name, std::to_string(sample.time),
                                 text_of_value(sample.value), "ON_DUPLICATE", "LAST"});
                   is_finite = is_finite && !std::isinf(sample.value);
                   return is_finite;
                 });
  }
  if (ignores) {
    commands.add({"TS.ALTER", copy.name, "IGNORE", std::to_string(root.ignored_time_ms),
                  text_of_value(root.ignored_difference)});
  }
  if (!is_finite) return false;
  copy.to.text += commands.text;
  copy.to.count += commands.count;
  return true;
}

}  // namespace

constinit const ReplicaOps kSeriesReplica{
    .write_whole = write_restore,
    .write_details = write_no_details,
    .details_visit_all = false,
    .before_change = save_no_replica_state,
    .write_changes = write_series_changes,
    .write_piece = restore_as_one_piece<kSeriesRdb>,
};

}  // namespace quorate::redis::series
