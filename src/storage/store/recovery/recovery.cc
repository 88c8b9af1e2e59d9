#include "quorate/storage/store/recovery/recovery.h"

#include <algorithm>
#include <boost/unordered/unordered_flat_set.hpp>
#include <deque>
#include <map>
#include <utility>

#include "quorate/runtime/log.h"
#include "quorate/storage/store/consensus/election_store.h"
#include "quorate/storage/store/recovery/commit_records.h"
#include "quorate/storage/store/recovery/journal_dependencies.h"
#include "quorate/storage/store/recovery/journal_replayer.h"

namespace quorate::storage {
namespace {

constexpr size_t kRowsFetchedMax = 1u << 18;
constexpr size_t kRecordsMax = 1u << 18;  // decoded at once, of one transaction

class Replay {
 public:
  Replay(const RecoveryTask& task, std::span<JournalReplayer> shards, RecoveryReport& report,
         CommitRecordRecovery& commits)
      : task_(task), shards_(shards), report_(report), commits_(commits) {}

  // Keeps the batch's records until the window is full.
  runtime::Status add(const RecoveredBatch& batch) {
    if (!bytes_.empty() && bytes_.size() + batch.payload.size() > task_.window_bytes) {
      if (auto status = apply(); !status) return status;
      if (auto status = keep_to_memory_limit(); !status) return status;
    }
    follows_damage_ = batch.follows_damage;
    bytes_.append(batch.payload);
    batches_.push_back({batch.generation, batch.shard, batch.position, bytes_.size()});
    return {};
  }

  // Applies the remaining records, and discards the parts of transactions that no journal and no
  // checkpoint marks as done.
  runtime::Status end() {
    if (auto status = apply(); !status) return status;
    if (auto status = end_generation(); !status) return status;
    return apply();
  }

 private:
  struct Batch {
    uint64_t generation;
    unsigned shard;
    uint64_t position;
    size_t end;  // in bytes_
  };
  struct PartOf {
    uint64_t transaction_id = 0;
    unsigned shard = 0;  // whose journal has it
    auto operator<=>(const PartOf&) const = default;
  };

  JournalReplayer& shard_of(uint16_t slot) const { return shards_[slot % shards_.size()]; }

  runtime::Status apply() {
    if (auto status = decode(); !status) return status;
    if (auto status = apply_records(); !status) return status;
    batches_.clear();
    bytes_.clear();
    replayed_parts_.clear();
    return {};
  }

  // A saved clock would cover the records of an open part, which the next recovery would then skip.
  runtime::Status keep_to_memory_limit() {
    if (!task_.run_loops || !open_parts_.empty()) return {};
    for (JournalReplayer& shard : shards_) {
      if (!shard.exceeds_memory()) continue;
      if (!std::exchange(has_synced_journals_, true)) {
        if (auto synced = sync_journals(task_.files, task_.directory); !synced) return synced;
      }
      if (auto loaded = shard.load_contexts(task_.rows); !loaded) return loaded;
      shard.move_keys_to_disk(task_.run_loops);
    }
    return {};
  }

  runtime::Status apply_records() {
    for (size_t done = 0; done < records_.size();) {
      auto end = load_rows(done);
      if (!end) return std::unexpected(end.error());
      for (; done < *end; ++done) {
        const auto& [record, shard] = records_[done];
        if (auto status = replay(*shard, record); !status) return status;
      }
    }
    report_.records += records_.size();
    records_.clear();
    return {};
  }

  // A record that changes a damaged segment is skipped, and the segment stays damaged.
  static runtime::Status replay(JournalReplayer& shard, const Record& record) {
    try {
      return shard.replay(record);
    } catch (const UnreadableSegment& error) {
      return shard.store().damage().is_damaged(record.slot) ? runtime::Status()
                                                            : runtime::fail(error.what());
    }
  }

  runtime::Status decode() {
    size_t begin = 0;
    for (const Batch& batch : batches_) {
      std::string_view rest = std::string_view(bytes_).substr(begin, batch.end - begin);
      begin = batch.end;
      if (generation_ != batch.generation) {
        if (auto status = end_generation(); !status) return status;
        generation_ = batch.generation;
      }
      PartOf part{0, batch.shard};
      while (!rest.empty()) {
        const std::string_view from = rest;
        auto record = decode_record(rest);
        const bool is_of_shard =
            record && (record->type == RecordType::commit || record->type == RecordType::election);
        if (is_of_shard && replay_of_shard(batch.shard, *record)) continue;
        if (!record || is_of_shard || record->slot >= object::kSlots) {
          return runtime::fail("the journal of generation " + std::to_string(batch.generation) +
                               ", shard " + std::to_string(batch.shard) +
                               " has a malformed record in the batch at position " +
                               std::to_string(batch.position));
        }
        const JournalReplayer& shard = shard_of(record->slot);
        if (record->db >= shard.store().shape().databases) {
          return runtime::fail("the journal holds keys of database " + std::to_string(record->db) +
                               ": start with 'databases' at least " +
                               std::to_string(record->db + 1));
        }
        if (record->type == RecordType::part) {
          part.transaction_id = record->state.hlc;
        } else if (record->type == RecordType::done) {
          done_.insert(record->state.hlc);
          commits_.note_done(batch.shard);
          auto status = replay_part(open_parts_.find({record->state.hlc, batch.shard}));
          if (!status) return status;
        } else if (part.transaction_id != 0) {
          if (!shard.has(*record)) {
            open_parts_[part].append(from.substr(0, from.size() - rest.size()));
          }
        } else {
          add(*record);
        }
      }
    }
    return {};
  }

  // Replays a record that concerns no key. Returns false if it is malformed.
  bool replay_of_shard(unsigned shard, const Record& record) {
    if (record.type == RecordType::commit) return commits_.replay(shard, record.context);
    return shard >= shards_.size() || shards_[shard].store().elections().replay(record.context);
  }

  void add(Record record) {
    // A repair may cut records out of the journal, so the key's earlier state is not trusted.
    if (task_.repair || follows_damage_) record.before = Before::unknown;
    records_.emplace_back(record, &shard_of(record.slot));
  }

  using Parts = std::map<PartOf, std::string>;  // the encoded records of each part

  // Replays a part whose transaction is done. Its keys have not changed since, but other keys of
  // their slots may have, so the slot clock cannot be trusted to say whether a record is applied.
  runtime::Status replay_part(Parts::iterator part) {
    if (part == open_parts_.end()) return {};
    std::string_view rest = replayed_parts_.emplace_back(std::move(part->second));
    open_parts_.erase(part);
    while (!rest.empty()) {
      Record record = *decode_record(rest);
      record.late = true;
      add(record);
      if (records_.size() < kRecordsMax) continue;
      if (auto status = apply_records(); !status) return status;
    }
    return {};
  }

  // Called when all journals of one run of the process have been read.
  runtime::Status end_generation() {
    size_t undone = 0;
    while (!open_parts_.empty()) {
      const auto part = open_parts_.begin();
      const uint64_t transaction_id = part->first.transaction_id;
      if (done_.contains(transaction_id) ||
          commits_.use_saved_marker(generation_, transaction_id)) {
        if (auto status = replay_part(part); !status) return status;
      } else {
        open_parts_.erase(part);
        ++undone;
      }
    }
    done_.clear();
    commits_.end_generation();
    if (undone != 0)
      spdlog::info("Rolled back {} parts of transactions that a crash interrupted", undone);
    return {};
  }

  // Loads the rows that the records from `begin` on need, up to a limit. Returns the index after
  // the last record that can now be replayed.
  runtime::Result<size_t> load_rows(size_t begin) {
    std::vector<RowKey> wanted;
    size_t end = begin;
    for (; end < records_.size() && wanted.size() < rows_max_; ++end) {
      const auto& [record, shard] = records_[end];
      if (auto row = shard->row_to_replay(record)) wanted.push_back(*row);
    }
    if (wanted.empty()) return end;
    std::sort(wanted.begin(), wanted.end());
    wanted.erase(std::unique(wanted.begin(), wanted.end()), wanted.end());
    size_t bytes = 0;
    for (const ColdResult& result : task_.fetch(std::move(wanted))) {
      bytes += result.row.size();
      JournalReplayer& shard = shard_of(result.key.slot);
      if (auto status = shard.load_to_replay(result); !status) {
        return std::unexpected(status.error());
      }
    }
    rows_max_ = bytes > task_.window_bytes ? std::max<size_t>(rows_max_ / 2, 1)
                                           : std::min(rows_max_ * 2, kRowsFetchedMax);
    return end;
  }

  const RecoveryTask& task_;
  const std::span<JournalReplayer> shards_;
  RecoveryReport& report_;
  CommitRecordRecovery& commits_;
  std::string bytes_;
  std::vector<Batch> batches_;
  std::vector<std::pair<Record, JournalReplayer*>> records_;
  uint64_t generation_ = 0;
  Parts open_parts_;
  boost::unordered_flat_set<uint64_t> done_;  // the generation's finished transactions
  std::deque<std::string> replayed_parts_;    // which records_ view
  bool has_synced_journals_ = false, follows_damage_ = false;
  size_t rows_max_ = 64;  // per fetch; it starts low, because the rows may be large
};

}  // namespace

runtime::Result<RecoveryReport> recover(const RecoveryTask& task) {
  RecoveryReport report;
  CommitRecordRecovery commits;
  std::vector<JournalReplayer> shards;
  shards.reserve(task.shards.size());
  for (ShardStore* const store : task.shards) shards.emplace_back(*store);
  {
    auto reading = task.rows.begin_read();
    if (!reading) return std::unexpected(reading.error());
    if (auto read = commits.read_saved(**reading); !read) return std::unexpected(read.error());
    for (ShardStore* const store : task.shards) {
      const auto read = store->elections().read_saved(**reading);
      if (!read) return std::unexpected(read.error());
    }
    auto saved = read_saved_slots(**reading);
    if (!saved) return std::unexpected(saved.error());
    for (const SavedSlot& slot : *saved) {
      auto status = shards[slot.slot % shards.size()].restore_slot(slot);
      if (!status) return std::unexpected(status.error());
    }
  }
  const auto cuts = cut_at_lost_dependencies(task);
  if (!cuts) return std::unexpected(cuts.error());
  Replay replay(task, shards, report, commits);
  auto survey = read_journals(
      task.files, task.directory, task.generation, task.repair || task.has_replicas,
      [&](const RecoveredBatch& batch) { return replay.add(batch); }, task.progress);
  if (!survey) return std::unexpected(survey.error());
  if (auto status = replay.end(); !status) return std::unexpected(status.error());
  for (JournalReplayer& shard : shards) {
    shard.store().commit_records().restore(commits, task.generation);
    if (auto status = shard.load_contexts(task.rows); !status) {
      return std::unexpected(status.error());
    }
  }
  report.journal_bytes = survey->bytes;
  report.torn = cuts->torn.empty() ? survey->torn : cuts->torn;
  report.last_torn_generation = std::max(survey->last_torn_generation, cuts->last_torn_generation);
  report.has_damage = survey->has_damage || cuts->has_damage;
  report.undone_swap = commits.undone_swap();
  report.ends = survey->ends;
  report.found_journal = !survey->files.empty();
  for (const ShardStore* shard : task.shards) report.keys += shard->core().counters().all_keys();
  return report;
}

}  // namespace quorate::storage
