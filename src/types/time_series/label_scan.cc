#include "types/time_series/label_scan.h"

#include <algorithm>
#include <iterator>
#include <memory>
#include <utility>

#include "quorate/dispatch/routing/slot_requests.h"
#include "quorate/dispatch/transactions/prepared_keys.h"
#include "quorate/engine/shard_engine.h"
#include "quorate/object/codec.h"
#include "quorate/storage/store/consensus/election_store.h"
#include "quorate/storage/store/consensus/intent_kinds.h"

#include "types/time_series/compaction.h"
#include "types/time_series/label_index.h"

namespace quorate::redis::series {
namespace {

constexpr uint64_t kIntentTimeoutUs = 5'000'000;
constexpr char kInTransaction = 't';

struct ShardTask : LabelScan {
  Round round = Round::rows;
  Labels pairs = {};  // sorted
  uint64_t transaction_id = 0;

  bool covers(uint16_t slot) const { return !slots || slots->contains(slot); }
};

std::string tagged(PartTag tag, const std::string& bytes) { return static_cast<char>(tag) + bytes; }

LabelIndex& label_index_of(ShardEngine& engine) {
  if (engine.label_index() == nullptr) engine.label_index() = std::make_shared<LabelIndex>(engine);
  return *engine.label_index();
}

uint64_t version_if_unlocked(ShardEnv& env, const object::Key& key) {
  if (env.scheduler().lock_table().closed(key) ||
      storage::is_being_replaced(env.store().elections().intents(), key)) {
    return Match::kLocked;
  }
  coordinator::KeySpace& space = env.scheduler().keys();
  return space.version({key, env.store().find(key), true});
}

// Returns what the task wants of a series, which may be empty.
runtime::Result<std::string> examine(ShardEnv& env, const ShardTask& task, SeriesRef& series,
                                     size_t& values) {
  Match match{std::string(series.key().name)};
  if (task.round == Round::open_buckets) {
    for (const Rule& rule : series.root().rules) {
      if (std::ranges::binary_search(task.pairs, std::pair(match.name, rule.destination)))
        match.labels.emplace_back(rule.destination, open_bucket(series, rule.destination));
    }
    return tagged(PartTag::pairs, encode_labels(match.labels));
  }
  match.labels = series.labels();
  if (!task.query.matches(match.labels)) return "";
  match.version = version_if_unlocked(env, series.key());
  if (task.query.kind == LabelQuery::Kind::names) {  // New samples do not concern it.
    const uint64_t version = match.version == Match::kLocked ? Match::kLocked : Match::kLocked + 1;
    return tagged(PartTag::match, Match{.name = match.name, .version = version}.encode());
  }
  if (task.round == Round::versions) {
    const std::optional<std::string>& source = series.root().source;
    match.labels.clear();
    if (source && task.query.range.wants_latest) match.labels.emplace_back(*source, match.name);
    return tagged(PartTag::match, match.encode());
  }
  const auto open =
      std::ranges::lower_bound(task.pairs, match.name, {}, &Labels::value_type::first);
  const bool has_open = open != task.pairs.end() && open->first == match.name;
  Parsed<Rows> rows = task.query.read(series, decode_sample(has_open ? open->second : ""));
  if (!rows) return runtime::fail(std::string(rows.error().text));
  values += rows->values.size();
  if (values > kResultValuesMax) return runtime::fail(std::string(kResultTooLarge));
  match.rows = *std::move(rows);
  return tagged(PartTag::match, match.encode());
}

std::unexpected<runtime::Error> unreadable(const std::string& reason) {
  return runtime::fail("ERR the keys could not be read from disk: " + reason);
}

std::vector<LabelIndex::Id> sources_on_shard(ShardEnv& env, const ShardTask& task) {
  std::vector<LabelIndex::Id> ids;
  for (const auto& pair : task.pairs) {
    const uint16_t slot = env.placement().key(pair.first, task.db).slot;
    if (env.store().shape().owns(slot) && (ids.empty() || ids.back().second != pair.first))
      ids.emplace_back(slot, pair.first);
  }
  return ids;
}

runtime::Result<std::string> examine_key(ShardEngine& engine, const ShardTask& task,
                                         const LabelIndex::Id& id, size_t& values) {
  try {
    std::optional<SeriesRef> series = label_index_of(engine).open(task.db, id);
    return series ? examine(engine, task, *series, values) : "";
  } catch (const storage::UnreadableSegment& error) {
    return unreadable(error.what());
  }
}

runtime::Async<Parts> examine_shard(ShardEngine& engine, std::shared_ptr<const ShardTask> task) {
  // An intent's transaction may be visible on other shards, and the index lacks its new series.
  if (task->awaits_intents && task->round == Round::rows) {
    const bool has_committed = co_await await_intents(
        engine, task->slots.value_or(object::SlotSet::all()), kIntentTimeoutUs);
    if (!has_committed) {
      co_return runtime::fail(runtime::ErrorCode::no_quorum,
                              "a transaction that may change the series has not completed");
    }
  }
  LabelIndex& index = label_index_of(engine);
  const uint64_t flushes = index.flushes();
  LabelIndex::Found candidates;
  if (task->round == Round::open_buckets) {
    candidates.ids = sources_on_shard(engine, *task);
  } else {
    runtime::Result<LabelIndex::Found> found =
        co_await index.find(task->db, task->query.required_labels());
    if (!found) co_return unreadable(found.error().message);
    candidates = *std::move(found);
  }
  const PreparedView prepared(engine, task->transaction_id, task->db);
  if (task->round != Round::open_buckets && !prepared.changed_keys().empty()) {
    std::erase_if(candidates.ids,
                  [&](const auto& id) { return prepared.changed_keys().contains(id); });
    candidates.ids.append_range(prepared.changed_keys());
  }
  std::vector<std::string> parts;
  size_t values = 0;
  for (const LabelIndex::Id& id : candidates.ids) {
    if (!task->covers(id.first)) continue;
    const runtime::Status status = co_await index.load(task->db, id);
    if (!status) co_return unreadable(status.error().message);
    runtime::Result<std::string> part;
    prepared.read(id, [&] { part = examine_key(engine, *task, id, values); });
    if (!part) co_return std::unexpected(part.error());
    if (!part->empty()) parts.push_back(*std::move(part));
  }
  // A flush during this round must fail the validation, like one before it.
  const uint64_t version = candidates.version + (index.flushes() - flushes);
  parts.push_back(tagged(PartTag::index_version, std::to_string(version)));
  co_return parts;
}

runtime::Async<void> report_shard(ShardEngine& engine, std::shared_ptr<const ShardTask> task,
                                  Continuation<Parts> done) {
  Parts parts = co_await examine_shard(engine, std::move(task));
  done(std::move(parts));
}

}  // namespace

std::string task_prefix_for(uint64_t transaction_id) {
  std::string prefix(1, kInTransaction);
  object::ByteWriter(prefix).fixed64(transaction_id);
  return prefix;
}

void scan_labels(ShardEngine& engine, LabelScan scan, std::string_view task,
                 std::function<void(Parts)> done) {
  ShardTask decoded{std::move(scan)};
  if (task.starts_with(kInTransaction) && engine.clustered()) {
    object::ByteReader in(task.substr(1));
    decoded.transaction_id = in.fixed64();
    task = in.raw(in.remaining());
  }
  if (!task.empty()) {
    decoded.round = Round{task[0]};
    decoded.pairs = decode_labels(task.substr(1));
    std::ranges::sort(decoded.pairs);
  }
  engine.on_every_shard_async<Parts>(
      [shared = std::make_shared<const ShardTask>(std::move(decoded))](ShardEngine& shard,
                                                                       Continuation<Parts> finish) {
        shard.coroutines().start(report_shard(shard, shared, std::move(finish)));
      },
      [done = std::move(done)](std::vector<Parts> shards) {
        std::vector<std::string> all;
        for (Parts& parts : shards) {
          if (!parts) return done(std::move(parts));
          std::ranges::move(*parts, std::back_inserter(all));
        }
        done(std::move(all));
      });
}

}  // namespace quorate::redis::series
