// Builds the commands that send the changes of a time series to Redis replicas.
//
// The replica gets the current samples of each time range whose parts have changed. A change of
// the rules sends the whole series, because the other series may not have reached the replica yet.
#include <algorithm>
#include <any>
#include <bit>
#include <cmath>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "quorate/object/score.h"
#include "quorate/psync/master/replica_ops.h"

#include "types/module_type.h"
#include "types/time_series/series_ref.h"
#include "types/time_series/series_type.h"

namespace quorate::redis::series {
namespace {

std::string text_of_value(double value) {
  char text[object::kDoubleBytesMax];
  return {text, object::format_double(value, text)};
}

// Returns the part of the root that TS.ALTER cannot change.
std::string fixed_part(const Root& root) {
  Root fixed{.is_compressed = root.is_compressed, .source = root.source};
  for (const Rule& rule : root.rules)
    fixed.rules.push_back({rule.destination, rule.aggregator, rule.buckets});
  return fixed.encode({});
}

// What the replica has. A field is only valid if its part has changed.
struct SentSeries {
  std::string fixed_part;
  uint64_t deletions = 0;
  std::map<uint64_t, double> loose_samples;

  bool has(Sample sample) const {
    const auto at = loose_samples.find(sample.time);
    return at != loose_samples.end() &&
           std::bit_cast<uint64_t>(at->second) == std::bit_cast<uint64_t>(sample.value);
  }
};

void save_sent_series(KeyChanges& changes, coordinator::KeySpace& space,
                      const coordinator::KeyRef& key, std::string_view id) {
  const std::optional<Chunk> chunk = id.empty() ? std::nullopt : Chunk::named(id.substr(1));
  const bool is_old_sample = chunk && chunk->is_loose() && space.element(key, id).has_value();
  if (id.size() != 1 && id != SeriesRef::kDeletionId && !is_old_sample) return;
  if (!changes.replica_state.has_value()) changes.replica_state = SentSeries();
  auto& sent = std::any_cast<SentSeries&>(changes.replica_state);
  SeriesRef series(space, key);
  if (is_old_sample) {
    for (const Sample sample : series.loose_in(chunk->span))
      sent.loose_samples.emplace(sample.time, sample.value);
  } else if (id.size() == 1) {
    sent.fixed_part = fixed_part(series.root());
  } else {
    sent.deletions = series.last_deletion().number;
  }
}

// Whether one TS.DEL has made all removals. Those of other regions may have left other samples.
bool has_one_deletion(const KeyChanges& changes, SeriesRef& series) {
  const auto* const sent = std::any_cast<SentSeries>(&changes.replica_state);
  const auto may_be_merged = [](const auto& element) {
    const std::optional<Chunk> chunk = Chunk::named(std::string_view(element.first).substr(1));
    return chunk && chunk->has_mark();
  };
  return sent != nullptr && sent->deletions + 1 == series.last_deletion().number &&
         std::ranges::none_of(changes.elements, may_be_merged);
}

// A series that another region has replaced has a new root too, and lacks parts.
bool can_be_altered(const ReplicaCopy& copy, const KeyChanges& changes, const Root& root) {
  const auto* const before = std::any_cast<SentSeries>(&changes.replica_state);
  const auto exists = [&copy](const auto& element) {
    return copy.space.element(copy.key, element.first).has_value();
  };
  return before != nullptr && before->fixed_part == fixed_part(root) && !changes.overlaps_copy &&
         std::ranges::all_of(changes.elements, exists);
}

void add_alter_command(KeyCommands& commands, std::string_view name, SeriesRef& series) {
  const Root& root = series.root();
  std::vector<std::string> words{"TS.ALTER",
                                 std::string(name),
                                 "RETENTION",
                                 std::to_string(root.retention_ms),
                                 "CHUNK_SIZE",
                                 std::to_string(root.chunk_bytes),
                                 "IGNORE",
                                 std::to_string(root.ignored_time_ms),
                                 text_of_value(root.ignored_difference)};
  if (root.policy != DuplicatePolicy::unset)
    words.insert(words.end(), {"DUPLICATE_POLICY", std::string(name_of(root.policy))});
  words.emplace_back("LABELS");
  for (const auto& [label, value] : series.labels()) words.insert(words.end(), {label, value});
  commands.add(std::vector<std::string_view>(words.begin(), words.end()));
}

// Returns the time ranges in order. A chunk that this node has closed has only samples that were
// loose before.
std::vector<TimeRange> changed_times(const KeyChanges& changes, bool has_deletion) {
  std::vector<TimeRange> all, merged;
  for (const auto& [id, had] : changes.elements) {
    if (storage::Collection::is_expiry(id)) continue;
    const std::optional<Chunk> chunk = Chunk::named(std::string_view(id).substr(1));
    if (chunk && (has_deletion || chunk->is_loose() || chunk->has_mark()))
      all.push_back(chunk->span);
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
  const bool has_new_root = changes.replaces_root(SeriesRef::kType);
  if (has_new_root && !can_be_altered(copy, changes, root)) return false;
  // With a retention, the replica may refuse a deletion, or lack samples that it uncovers.
  if (has_deletion && root.retention_ms != 0) return false;
  const bool ignores = root.ignored_time_ms != 0 || root.ignored_difference != 0;
  const uint64_t retained_from = series.retained().from;
  KeyCommands commands;
  bool is_finite = true;  // TS.ADD refuses what an overflow has left.
  if (has_new_root || changes.elements.contains(SeriesRef::kLabelsId))
    add_alter_command(commands, copy.name, series);
  if (ignores) commands.add({"TS.ALTER", copy.name, "IGNORE", "0", "0"});
  const auto erase = [&](TimeRange range) {
    commands.add({"TS.DEL", copy.name, std::to_string(range.from), std::to_string(range.to)});
  };
  const bool knows_deletion = has_deletion && has_one_deletion(changes, series);
  if (knows_deletion) erase(series.last_deletion().range);
  // A sample that has only moved into a chunk is not sent again. Redis would compute its bucket
  // anew, without the samples that the retention has dropped.
  const auto* const sent = has_deletion || changes.overlaps_copy
                               ? nullptr
                               : std::any_cast<SentSeries>(&changes.replica_state);
  for (const TimeRange range : changed_times(changes, has_deletion && !knows_deletion)) {
    if (has_deletion && !knows_deletion) erase(range);
    series.visit({std::max(range.from, retained_from), range.to}, Direction::forward,
                 [&](Sample sample) {
                   if (sent != nullptr && sent->has(sample)) return true;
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

constinit const ReplicaOps kSeriesReplica =
    kModuleReplica<kSeriesRdb, save_sent_series, write_series_changes>;

}  // namespace quorate::redis::series
