#include "quorate/storage/store/recovery/journal_dependencies.h"

#include <algorithm>
#include <fmt/format.h>
#include <map>
#include <string>
#include <string_view>

#include "quorate/object/codec.h"
#include "quorate/storage/store/recovery/commit_records.h"
#include "quorate/storage/store/recovery/recovery.h"
#include "quorate/storage/store/shard_store.h"
#include "quorate/storage/value/entry_codec.h"

#include "storage/journal/journal_segment.h"

namespace quorate::storage {
namespace {

constexpr uint64_t kSyncPollUs = 500;

using JournalId = std::pair<uint64_t, uint64_t>;  // generation and shard
using JournalPositions = std::map<JournalId, uint64_t>;

// One reading of all journals, which compares their dependencies with the ends that the previous
// reading has found. A journal without an end has been removed after a checkpoint.
class DependencyCheck {
 public:
  explicit DependencyCheck(const JournalEnds& ends) : ends_(by_journal(ends)) {}

  void read(const RecoveredBatch& batch) {
    for (std::string_view rest = batch.payload; batch.shards > 1 && !rest.empty();) {
      const auto record = decode_record(rest);
      if (!record) return;  // The replay reports it.
      if (record->type != RecordType::commit) continue;
      object::ByteReader in(body_of(record->context, CommitState::dependencies));
      while (in.ok() && in.remaining() != 0) {
        const JournalId other{batch.generation, in.varint()};
        const uint64_t position = in.varint();
        needed_[other] = std::max(needed_[other], position);
        if (is_lost(ends_, other, position))
          cuts_.try_emplace({batch.generation, batch.shard}, batch.position);
      }
    }
  }
  const JournalPositions& cuts() const { return cuts_; }
  bool is_satisfied_by(const JournalEnds& ends) const {
    const JournalPositions found = by_journal(ends);
    return std::ranges::none_of(
        needed_, [&](const auto& needed) { return is_lost(found, needed.first, needed.second); });
  }

 private:
  static JournalPositions by_journal(const JournalEnds& ends) {
    JournalPositions positions;
    for (const JournalEnd& end : ends) positions[{end.generation, end.shard}] = end.position;
    return positions;
  }
  static bool is_lost(const JournalPositions& ends, const JournalId& journal, uint64_t position) {
    const auto end = ends.find(journal);
    return end != ends.end() && end->second < position;
  }

  const JournalPositions ends_;
  JournalPositions needed_, cuts_;
};

bool has_several_shards(const std::vector<SegmentName>& segments, uint64_t own_generation) {
  return std::ranges::any_of(segments, [&](const SegmentName& name) {
    return name.generation < own_generation && name.shard != 0;
  });
}

}  // namespace

JournalDependencies& JournalDependencies::of(unsigned shard) const {
  return shards_[shard]->commit_records().dependencies();
}

// After a failed sync there is nothing to wait for: a checkpoint replaces that journal.
void JournalDependencies::publish() {
  const Journal& journal = store_.journal();
  written_.store(journal.written_position(), std::memory_order_release);
  synced_.store(journal.has_failed_sync() ? UINT64_MAX : journal.synced_position(),
                std::memory_order_release);
}

void JournalDependencies::add(std::span<const unsigned> shards) {
  constexpr uint32_t kDependenciesVersion = 13;
  if (!store_.shape().is_persistent || store_.journal().version() < kDependenciesVersion) return;
  std::string body;
  object::ByteWriter out(body);
  for (const unsigned shard : shards) {
    out.varint(shard);
    out.varint(of(shard).written_.load(std::memory_order_acquire));
  }
  store_.commit_records().append(CommitState::dependencies, body);
  has_new_records_ = true;
}

// The needed journals may in turn need others, so this waits for all. Dependencies point only to
// the past, which makes the present positions enough.
void JournalDependencies::when_durable(std::function<void()> done) {
  if (!std::exchange(has_new_records_, false)) return done();
  std::vector<uint64_t> positions;
  for (ShardStore* const shard : shards_) {
    positions.push_back(of(shard->shape().shard).written_.load(std::memory_order_acquire));
    shard->core().loop().post([shard] { shard->journal().request_sync(); });
  }
  await(std::move(positions), std::move(done));
}

void JournalDependencies::await(std::vector<uint64_t> positions, std::function<void()> done) {
  while (!positions.empty()) {
    const auto shard = static_cast<unsigned>(positions.size() - 1);
    if (of(shard).synced_.load(std::memory_order_acquire) < positions.back()) break;
    positions.pop_back();
  }
  if (positions.empty()) return done();
  store_.core().loop().start_once(
      poll_, kSyncPollUs,
      [this, positions = std::move(positions), done = std::move(done)] { await(positions, done); });
}

// A cut removes parts on which other journals may depend, so the check is repeated. After damage it
// would only lose more of what was synced.
runtime::Result<JournalSurvey> cut_at_lost_dependencies(const RecoveryTask& task) {
  JournalSurvey result;
  const auto segments = list_segments(task.files, task.directory);
  if (!segments) return std::unexpected(segments.error());
  if (task.repair || task.has_replicas || !has_several_shards(*segments, task.generation))
    return result;
  for (JournalEnds ends;;) {
    DependencyCheck check(ends);
    const auto read = [&check](const RecoveredBatch& batch) {
      check.read(batch);
      return runtime::Status();
    };
    auto survey =
        read_journals(task.files, task.directory, task.generation, false, read, task.progress);
    if (!survey) return survey;
    if (ends.empty()) result = *survey;
    if (survey->has_damage || check.is_satisfied_by(survey->ends)) return result;
    for (const auto& [journal, position] : check.cuts()) {
      const SegmentName end{journal.first, static_cast<uint32_t>(journal.second), position};
      if (auto cut = cut_journal(task.files, task.directory, end); !cut)
        return std::unexpected(cut.error());
      result.last_torn_generation = std::max(result.last_torn_generation, end.generation);
      result.torn.push_back(
          fmt::format("journal of generation {}, shard {}: cut at position {}, before a "
                      "transaction whose part on another shard was not synced",
                      end.generation, end.shard, position));
    }
    ends = std::move(survey->ends);
  }
}

}  // namespace quorate::storage
