// The TS.* commands that name their keys. Source: RedisTimeSeries 8.8.
#include <algorithm>
#include <cmath>
#include <fmt/format.h>
#include <map>
#include <ranges>
#include <utility>

#include "quorate/dispatch/notifications/key_events.h"
#include "quorate/engine/arguments.h"
#include "quorate/engine/shard_env.h"
#include "quorate/object/counter.h"
#include "quorate/protocol/table/spec_parts.h"
#include "quorate/types/time_series/compaction_policy.h"

#include "types/command_parts.h"
#include "types/time_series/compaction.h"
#include "types/time_series/range_query.h"
#include "types/time_series/series_type.h"

namespace quorate::redis::series {
namespace {

constexpr std::string_view kNotASeries = "ERR TSDB: the key is not a TSDB key";

// ---- creating and altering

struct Definition {
  Root root;
  Labels labels;
};

Parsed<Definition> parse_definition(Args options, Root root) {
  Parsed<Root> settings = parse_settings(options, std::move(root));
  if (!settings) return std::unexpected(settings.error());
  Parsed<Labels> labels = parse_labels(options);
  if (!labels) return std::unexpected(labels.error());
  return Definition{*std::move(settings), *std::move(labels)};
}

void ts_create_command(CommandContext& context) {
  const auto given =
      parse_definition(context.args.subspan(2), default_root(context.env.settings()));
  if (!given) return reply_failure(context, given.error());
  const coordinator::KeyRef key = context.open(0);
  if (key.exists) return context.reply.error("ERR TSDB: key already exists");
  SeriesRef(context.space, key).create(given->root, given->labels);
  context.reply.ok();
}

void ts_alter_command(CommandContext& context) {
  std::optional<SeriesRef> series = existing_series(context);
  if (!series) return;
  const Args options = context.args.subspan(2);
  auto given = parse_definition(options, series->root());
  if (!given) return reply_failure(context, given.error());
  given->root.is_compressed = series->root().is_compressed;
  series->root() = std::move(given->root);
  series->save_root();
  if (after(options, "LABELS")) series->set_labels(given->labels);
  context.reply.ok();
}

// Gives a new series the rules of ts-compaction-policy, and adds the steps that create their
// destinations.
void add_default_rules(CommandContext& context, Definition& source, Links& links) {
  const EngineSettings& settings = context.env.settings();
  const auto rules = parse_compaction_policy(settings.ts_compaction_policy);
  for (const DefaultRule& rule : rules.value_or(std::vector<DefaultRule>())) {
    const std::string aggregator = upper_name_of(rule.aggregator);
    std::string name = fmt::format("{}_{}_{}", context.args[1], aggregator, rule.duration_ms);
    if (rule.alignment_ms != 0) name += fmt::format("_{}", rule.alignment_ms);
    if (source.root.links_to(name)) continue;
    source.root.rules.push_back({name, rule.aggregator, {rule.duration_ms, rule.alignment_ms}});
    Root root = default_root(settings);
    root.retention_ms = rule.retention_ms;
    root.policy = DuplicatePolicy::unset;
    root.source = std::string(context.args[1]);
    Labels labels = source.labels;
    labels.emplace_back("aggregation", aggregator);
    labels.emplace_back("time_bucket", std::to_string(rule.duration_ms));
    links.then({"spawn", name, root.encode(name), encode_labels(labels)});
  }
}

// Returns false if the step must end.
bool create_for_write(CommandContext& context, SeriesRef& series, Args options, Links& links) {
  auto given = parse_definition(options, default_root(context.env.settings()));
  if (!given) {
    reply_failure(context, given.error());
    return false;
  }
  add_default_rules(context, *given, links);
  if (!links.require(given->root.links())) return false;
  series.create(given->root, given->labels);
  return true;
}

// ---- writing samples

Parsed<Sample> parse_sample(const CommandContext& context, std::string_view time,
                            std::string_view value) {
  const auto number = parse_value(value);
  if (!number) return std::unexpected("ERR TSDB: invalid value");
  if (time == "*") return Sample{context.now_ms(), *number};
  const auto given = object::parse_integer(time);
  if (!given) return std::unexpected("ERR TSDB: invalid timestamp");
  if (*given < 0)
    return std::unexpected("ERR TSDB: invalid timestamp, must be a nonnegative integer");
  return Sample{static_cast<uint64_t>(*given), *number};
}

// Returns the timestamp of the reply. REQUIRES: require_destinations() has returned true.
Parsed<uint64_t> add_sample(CommandContext& context, SeriesRef& series, Sample sample,
                            DuplicatePolicy policy, StaleBuckets& stale, Links& links) {
  const Root& root = series.root();
  if (policy == DuplicatePolicy::unset) policy = root.policy;
  if (policy == DuplicatePolicy::unset) policy = default_root(context.env.settings()).policy;
  const std::optional<Sample> newest = series.newest_for_write();
  if (newest && policy == DuplicatePolicy::last && !root.source && sample.time >= newest->time &&
      sample.time - newest->time <= root.ignored_time_ms &&
      std::abs(sample.value - newest->value) <= root.ignored_difference) {
    return newest->time;
  }
  if (newest && sample.time <= newest->time) {
    if (sample.time < series.retained_from(newest->time))
      return std::unexpected("ERR TSDB: Timestamp is older than retention");
    const auto old = sample.time == newest->time
                         ? newest
                         : series.first_in({sample.time, sample.time}, Direction::forward);
    const auto value = old ? resolve_duplicate(policy, old->value, sample.value) : sample.value;
    if (!value) {
      return std::unexpected(
          "ERR TSDB: Error at upsert, update is not supported when DUPLICATE_POLICY is set to "
          "BLOCK mode, or either current or new value is NaN and DUPLICATE_POLICY is MAX/MIN/SUM");
    }
    sample.value = *value;
  }
  put_and_compact(series, sample, newest, stale, links);
  return sample.time;
}

// As in Redis, a sample that is ignored or refused has its keyspace event too.
void add_and_reply(CommandContext& context, SeriesRef& series, Sample sample,
                   DuplicatePolicy policy, std::string_view event, StaleBuckets& stale,
                   Links& links) {
  const Parsed<uint64_t> time = add_sample(context, series, sample, policy, stale, links);
  context.space.notify(series.key());
  context.events.set_event(event);
  if (!time) return context.reply.error(time.error().text);
  context.reply.integer(static_cast<int64_t>(*time));
}

void add_one_and_reply(CommandContext& context, SeriesRef& series, Sample sample,
                       DuplicatePolicy policy, std::string_view event, Links& links) {
  StaleBuckets stale;
  add_and_reply(context, series, sample, policy, event, stale, links);
  recompute_stale(series, stale, links);
}

void ts_add_step(CommandContext& context, Links& links) {
  const Args options = context.args.subspan(4);
  const Parsed<Sample> sample = parse_sample(context, context.args[2], context.args[3]);
  if (!sample) return context.reply.error(sample.error().text);
  const Parsed<DuplicatePolicy> policy = parse_policy(options, "ON_DUPLICATE");
  if (!policy) return context.reply.error(policy.error().text);
  const coordinator::KeyRef key = context.open(0);
  if (key.exists && key.type() != SeriesRef::kType) return context.reply.error(kNotASeries);
  SeriesRef series(context.space, key);
  if (!key.exists && !create_for_write(context, series, options, links)) return;
  if (require_destinations(series, sample->time, links))
    add_one_and_reply(context, series, *sample, *policy, "ts.add", links);
}

// The command has a key for each sample, whereas a step has one key for all of them.
void ts_madd_step(CommandContext& context, Links& links) {
  constexpr size_t kWordsPerSample = 3;
  const Args args = context.args;
  const size_t count = (args.size() - 1) / kWordsPerSample;
  if (args.size() != 1 + kWordsPerSample * count) return reply_failure(context, kWrongArity);
  const auto key_of = [&](size_t sample) { return std::min(sample, context.keys.size() - 1); };
  const auto series_of = [&](size_t key) { return series_at(context.space, context.open(key)); };
  std::vector<Parsed<Sample>> samples;
  for (size_t i = 0; i < count; ++i) {
    const Args words = args.subspan(1 + kWordsPerSample * i);
    if (words[0] != context.keys[key_of(i)].name) return context.reply.error(kSyntaxError);
    const auto& sample = samples.emplace_back(parse_sample(context, words[1], words[2]));
    std::optional<SeriesRef> series = series_of(key_of(i));
    if (sample && series && !require_destinations(*series, sample->time, links)) return;
  }
  context.reply.array(count);
  std::map<std::string_view, std::pair<size_t, StaleBuckets>> stale;  // with an index of the key
  StaleBuckets none;
  for (size_t i = 0; i < count; ++i) {
    std::optional<SeriesRef> series = series_of(key_of(i));
    if (!samples[i] || !series) {
      context.reply.error(samples[i] ? kNotASeries : samples[i].error().text);
      continue;
    }
    StaleBuckets& buckets =
        series->root().rules.empty()
            ? none
            : stale.try_emplace(context.keys[key_of(i)].name, key_of(i), none).first->second.second;
    add_and_reply(context, *series, *samples[i], DuplicatePolicy::unset, "ts.add", buckets, links);
  }
  for (auto& [key, buckets] : std::views::values(stale)) {
    if (std::optional<SeriesRef> series = series_of(key)) recompute_stale(*series, buckets, links);
  }
}

template <int Sign>
void ts_incrby_step(CommandContext& context, Links& links) {
  const Args options = context.args.subspan(3);
  const double amount = parse_value(context.args[2]).value_or(kNan);
  if (std::isnan(amount)) return context.reply.error("ERR TSDB: invalid increase/decrease value");
  std::optional<uint64_t> time = context.now_ms();
  if (const auto rest = after(before(options, "LABELS"), "TIMESTAMP")) {
    if (rest->empty() || rest->front() != "*")
      time = parse_time(rest->empty() ? "" : rest->front());
  }
  if (!time) return context.reply.error("ERR TSDB: invalid timestamp");
  const coordinator::KeyRef key = context.open(0);
  if (key.exists && key.type() != SeriesRef::kType) return (void)existing_series(context);
  SeriesRef series(context.space, key);
  if (!key.exists && !create_for_write(context, series, options, links)) return;
  const Sample newest = series.newest_for_write().value_or(Sample());
  if (*time < newest.time) {
    return context.reply.error(
        "TSDB: timestamp must be equal to or higher than the maximum existing timestamp");
  }
  if (std::isnan(newest.value))
    return context.reply.error("ERR TSDB: cannot increment/decrement NaN value");
  if (!require_destinations(series, *time, links)) return;
  add_one_and_reply(context, series, {*time, newest.value + Sign * amount}, DuplicatePolicy::last,
                    Sign > 0 ? "ts.incrby" : "ts.decrby", links);
}

void ts_del_step(CommandContext& context, Links& links) {
  const Parsed<TimeRange> range = parse_time_range(context.args[2], context.args[3]);
  if (!range) return context.reply.error(range.error().text);
  std::optional<SeriesRef> series = existing_series(context);
  if (!series) return;
  const uint64_t retained_from = series->retained().from;
  for (const Rule& rule : series->root().rules) {
    if (rule.buckets.at(range->from).begin >= retained_from) continue;
    return context.reply.error(
        "ERR TSDB: When a series has compactions, deleting samples or compaction buckets beyond "
        "the series retention period is not possible");
  }
  if (!series->root().rules.empty() && !links.require(series->root().links())) return;
  int64_t count = 0;
  series->visit({std::max(range->from, retained_from), range->to}, Direction::forward,
                [&count](Sample) { return ++count != 0; });
  erase_and_compact(*series, *range, links);
  context.events.set_event("ts.del");
  context.reply.integer(count);
}

// ---- reading

// Returns nothing if the step must end.
std::optional<Rows> rows_of(CommandContext& context, const RangeQuery& query, Links& links) {
  std::optional<SeriesRef> series = existing_series(context);
  if (!series) return std::nullopt;
  if (query.wants_latest && series->root().source && !links.answer()) {
    links.ask({"latest", *series->root().source}, context);
    return std::nullopt;
  }
  Parsed<Rows> rows = query.run(*series, decode_sample(links.answer().value_or("")));
  if (rows) return *std::move(rows);
  return refuse(context, rows.error().text);
}

template <Direction Order>
void ts_range_step(CommandContext& context, Links& links) {
  const Parsed<RangeQuery> query = RangeQuery::parse(context.args.subspan(2), Order);
  if (!query) return reply_failure(context, query.error());
  if (const auto rows = rows_of(context, *query, links)) rows->write(context.reply);
}

void ts_get_step(CommandContext& context, Links& links) {
  const Args args = context.args;
  if (args.size() > 3) return reply_failure(context, kWrongArity);
  if (args.size() == 3 && !same_name(args[2], "LATEST"))
    return context.reply.error("ERR TSDB: wrong 3rd argument");
  if (const auto rows = rows_of(context, RangeQuery::newest(args.size() == 3), links))
    rows->write_one(context.reply);
}

void write_rules(ReplyWriter& reply, const std::vector<Rule>& rules) {
  reply.simple("rules");
  reply_map_or_array(reply, rules.size());
  for (const Rule& rule : rules) {
    if (!reply.resp3()) reply.array(4);
    reply.bulk(rule.destination);
    if (reply.resp3()) reply.array(3);
    reply.integer(static_cast<int64_t>(rule.buckets.duration));
    reply.simple(upper_name_of(rule.aggregator));
    reply.integer(static_cast<int64_t>(rule.buckets.alignment));
  }
}

// Returns the chunks that TS.INFO shows. The loose samples count as the last one.
std::vector<SeriesRef::Extent> shown_chunks(std::vector<SeriesRef::Extent> extents) {
  SeriesRef::Extent open{.span = {0, 0}};
  for (const SeriesRef::Extent& extent : extents) {
    if (!extent.is_loose) continue;
    open.span = {open.count == 0 ? extent.span.from : open.span.from, extent.span.to};
    open.count += extent.count;
    open.bytes += extent.bytes;
  }
  std::erase_if(extents, [](const SeriesRef::Extent& extent) { return extent.is_loose; });
  extents.push_back(open);
  return extents;
}

void write_chunks(ReplyWriter& reply, const std::vector<SeriesRef::Extent>& chunks) {
  reply.simple("Chunks");
  reply.array(chunks.size());
  for (const SeriesRef::Extent& chunk : chunks) {
    reply.map(5);
    reply_named_number(reply, "startTimestamp", chunk.span.from);
    reply_named_number(reply, "endTimestamp", chunk.span.to);
    reply_named_number(reply, "samples", chunk.count);
    reply_named_number(reply, "size", chunk.bytes);
    reply.simple("bytesPerSample");
    reply.double_(static_cast<double>(chunk.bytes) / std::max(chunk.count, 1u));
  }
}

void ts_info_step(CommandContext& context, Links& links) {
  if (context.args.size() > 3) return reply_failure(context, kWrongArity);
  std::optional<SeriesRef> series = existing_series(context);
  if (!series || !verify_links(context, *series, links)) return;
  const bool debugs = after(context.args.subspan(2), "DEBUG").has_value();
  const Root& root = series->root();
  const TimeRange retained = series->retained();
  const std::vector<SeriesRef::Extent> extents = series->extents(), chunks = shown_chunks(extents);
  ReplyWriter& reply = context.reply;
  reply.map(debugs ? 16 : 14);
  reply_named_number(reply, "totalSamples", series->count(extents, retained));
  reply_named_number(reply, "memoryUsage", series->memory_bytes());
  reply_named_number(reply, "firstTimestamp",
                     series->first_in(retained, Direction::forward).value_or(Sample()).time);
  reply_named_number(reply, "lastTimestamp", series->newest().value_or(Sample()).time);
  reply_named_number(reply, "retentionTime", root.retention_ms);
  reply_named_number(reply, "chunkCount", chunks.size());
  reply_named_number(reply, "chunkSize", root.chunk_bytes);
  reply.simple("chunkType");
  reply.simple(root.is_compressed ? "compressed" : "uncompressed");
  reply.simple("duplicatePolicy");
  if (root.policy == DuplicatePolicy::unset) {
    reply.null();
  } else {
    reply.simple(name_of(root.policy));
  }
  reply.simple("labels");
  write_labels(reply, series->labels());
  reply.simple("sourceKey");
  reply.bulk_or_null(root.source);
  write_rules(reply, root.rules);
  reply_named_number(reply, "ignoreMaxTimeDiff", root.ignored_time_ms);
  reply.simple("ignoreMaxValDiff");
  reply.double_(root.ignored_difference);
  if (!debugs) return;
  reply.simple("keySelfName");
  reply.bulk(context.args[1]);
  write_chunks(reply, chunks);
}

// ---- the table's entries

constexpr Step kSampleSteps[] = {
    {"ts.add", 4, true, ts_add_step},
    {"ts.decrby", 3, true, ts_incrby_step<-1>},
    {"ts.del", 4, true, ts_del_step},
    {"ts.get", 2, false, ts_get_step},
    {"ts.incrby", 3, true, ts_incrby_step<1>},
    {"ts.info", 2, false, ts_info_step},
    {"ts.madd", 4, true, ts_madd_step},
    {"ts.range", 4, false, ts_range_step<Direction::forward>},
    {"ts.revrange", 4, false, ts_range_step<Direction::backward>},
};

bool always(Args /*args*/) { return true; }
bool asks_for_latest(Args args) {
  return args.size() > 2 && after(args.subspan(2), "LATEST").has_value();
}

constexpr Bits kReads = command_flag::kReadonly, kChanges = command_flag::kWrite;
// An earlier write of the connection may reach the series through a rule.
constexpr Bits kReadsSamples = kReads | command_flag::kHandsOnWork;
constexpr Bits kGrows = kChanges | command_flag::kDenyOom;
constexpr Bits kIsStep =
    command_flag::kNoScript | command_flag::kSkipSlowlog | command_flag::kInternal;

constexpr KeySpec kSeriesChanged[] = {{.flags = key_flag::kRw}};
constexpr KeySpec kSeriesOfSamples[] = {
    {.flags = key_flag::kRw | key_flag::kInsert, .last_key = -1, .key_step = 3}};
constexpr KeySpec kSeriesOfRule[] = {{.flags = key_flag::kRo},
                                     {.flags = key_flag::kRw, .index = 2}};
constexpr KeySpec kKeyOfStep[] = {
    {.flags = key_flag::kRw | key_flag::kAccess | key_flag::kUpdate, .index = 2}};
constexpr KeySpec kKeyOfReadingStep[] = {{.flags = key_flag::kRo | key_flag::kAccess, .index = 2}};

#define QUORATE_SERIES_OPTIONS                                                       \
  "RETENTION=retention:integer? ENCODING=encoding<COMPRESSED|UNCOMPRESSED>? "        \
  "CHUNK_SIZE=size:integer? DUPLICATE_POLICY=policy<BLOCK|FIRST|LAST|MIN|MAX|SUM>? " \
  "IGNORE=ignore(time-difference:integer value-difference:double)? LABELS=labels(label value)?*"

constexpr std::string_view kRangeSyntax = "key " QUORATE_RANGE_OPTIONS;
constexpr std::string_view kIncrementSyntax =
    "key amount:double TIMESTAMP=timestamp? " QUORATE_SERIES_OPTIONS;
constexpr std::string_view kPerSample = "O(log N), and O(B) for each rule's bucket of B samples";
constexpr std::string_view kOverRange = "O(log N + M) for M samples in the range";

constexpr CommandSpec kSeriesCommands[] = {
    CommandSpec("ts.add", -4, kGrows, kKeyAppended, &with_links<ts_add_step>,
                "key timestamp value:double "
                "ON_DUPLICATE=on-duplicate<BLOCK|FIRST|LAST|MIN|MAX|SUM>? " QUORATE_SERIES_OPTIONS,
                "1.0.0", kPerSample, "Writes a sample, and creates the time series if necessary.",
                {.categories = kWriters, .follows_links = always}),
    CommandSpec("ts.alter", -2, kGrows, kSeriesChanged, &ts_alter_command,
                "key " QUORATE_SERIES_OPTIONS, "1.0.0", "O(L) for L labels",
                "Changes the settings or replaces the labels of a time series.",
                {.categories = kWriters}),
    CommandSpec("ts.create", -2, kGrows, kKeyAppended, &ts_create_command,
                "key " QUORATE_SERIES_OPTIONS, "1.0.0", "O(L) for L labels",
                "Sets up an empty time series.", {.categories = kWriters | acl_category::kFast}),
    CommandSpec("ts.createrule", -5, kChanges | command_flag::kFast, kSeriesOfRule,
                &with_links<ts_createrule_step>,
                "source:key destination:key "
                "AGGREGATION=aggregation(aggregator bucket-duration:integer alignment:integer?)",
                "1.0.0", "O(R) for R rules",
                "Makes one time series receive the aggregated buckets of another.",
                {.categories = kWriters, .follows_links = always}),
    CommandSpec("ts.decrby", -3, kGrows, kSeriesChanged, &with_links<ts_incrby_step<-1>>,
                kIncrementSyntax, "1.0.0", kPerSample,
                "Writes a sample whose value is the newest one minus an amount.",
                {.categories = kWriters, .follows_links = always}),
    CommandSpec("ts.del", 4, kChanges, kSeriesChanged, &with_links<ts_del_step>, "key from to",
                "1.6.0", kOverRange, "Removes the samples of a time range and counts them.",
                {.categories = kWriters, .follows_links = always}),
    CommandSpec("ts.deleterule", 3, kChanges, kSeriesOfRule, &with_links<ts_deleterule_step>,
                "source:key destination:key", "1.0.0", "O(R) for R rules",
                "Ends a compaction rule, and keeps what it has written.",
                {.categories = kWriters | acl_category::kFast, .follows_links = always}),
    CommandSpec("ts.get", -2, kReadsSamples, kKeyExamined, &with_links<ts_get_step>, "key LATEST?",
                "1.0.0", "O(log N)", "Reads the newest sample of a time series.",
                {.categories = kReaders | acl_category::kFast, .follows_links = asks_for_latest}),
    CommandSpec("ts.incrby", -3, kGrows, kSeriesChanged, &with_links<ts_incrby_step<1>>,
                kIncrementSyntax, "1.0.0", kPerSample,
                "Writes a sample whose value is the newest one plus an amount.",
                {.categories = kWriters, .follows_links = always}),
    CommandSpec("ts.info", -2, kReadsSamples, kKeyExamined, &with_links<ts_info_step>, "key DEBUG?",
                "1.0.0", "O(C) for C chunks",
                "Describes the size, settings, labels and rules of a time series.",
                {.categories = kReaders | acl_category::kFast, .follows_links = always}),
    CommandSpec("ts.madd", -4, kGrows, kSeriesOfSamples, &with_links<ts_madd_step>,
                "samples(key timestamp value:double)*", "1.0.0", kPerSample,
                "Writes samples to existing time series.",
                {.categories = kWriters,
                 .per_key = "ts.madd",
                 .combine = Combine::array,
                 .follows_links = always}),
    CommandSpec("ts.range", -4, kReadsSamples, kKeyExamined,
                &with_links<ts_range_step<Direction::forward>>, kRangeSyntax, "1.0.0", kOverRange,
                "Reads or aggregates the samples of a time range, oldest first.",
                {.categories = kReaders, .follows_links = asks_for_latest}),
    CommandSpec("ts.revrange", -4, kReadsSamples, kKeyExamined,
                &with_links<ts_range_step<Direction::backward>>, kRangeSyntax, "1.4.0", kOverRange,
                "Reads or aggregates the samples of a time range, newest first.",
                {.categories = kReaders, .follows_links = asks_for_latest}),
};

#undef QUORATE_SERIES_OPTIONS

constexpr CommandSpec kLinkCommands[] = {
    CommandSpec("dyn.compact", 4, kChanges | kIsStep, kSeriesChanged, &with_links<dyn_compact_step>,
                "key from to", "0.14.0", kOverRange,
                "Recomputes the compactions of a time range. Sent by a node after a merge.",
                {.doc_flags = doc_flag::kSyscmd, .follows_links = always}),
    CommandSpec("dyn.step", -3, kGrows | kIsStep, kKeyOfStep, &Links::run_one,
                "verb key argument?*", "0.14.0", "That of the step",
                "Runs one step of a write of linked time series. Sent by transactions.",
                {.doc_flags = doc_flag::kSyscmd}),
    CommandSpec("dyn.step_ro", -3, kReads | kIsStep, kKeyOfReadingStep, &Links::run_one,
                "verb key argument?*", "0.14.0", "That of the step",
                "Runs one step of a read of linked time series. Sent by transactions.",
                {.doc_flags = doc_flag::kSyscmd}),
};

}  // namespace

ConstList<Step> sample_steps() { return kSampleSteps; }
ConstList<CommandSpec> series_commands() { return kSeriesCommands; }
ConstList<CommandSpec> link_commands() { return kLinkCommands; }

}  // namespace quorate::redis::series
