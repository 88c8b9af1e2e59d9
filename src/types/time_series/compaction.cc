#include "types/time_series/compaction.h"

#include <algorithm>
#include <bit>
#include <cmath>
#include <utility>

#include "quorate/dispatch/notifications/key_events.h"
#include "quorate/engine/remote_keys.h"
#include "quorate/object/codec.h"
#include "quorate/types/time_series/renaming.h"

#include "types/time_series/range_query.h"

namespace quorate::redis::series {
namespace {

using Notice = SeriesRef::Notice;

constexpr TimeRange kNoTimes{1, 0};

TimeRange times_of(Bucket bucket) { return {bucket.begin, std::min(bucket.end - 1, kTimeMax)}; }

std::optional<Sample> if_valid(std::optional<Sample> sample) {
  return sample && !std::isnan(sample->value) ? sample : std::nullopt;
}

Summary summarize(SeriesRef& source, TimeRange range, Summary summary = {}) {
  source.visit(range, Direction::forward, [&summary](Sample sample) {
    summary.add(sample);
    return true;
  });
  return summary;
}

double result_of(SeriesRef& source, const Rule& rule, Bucket bucket, const Summary& summary,
                 std::optional<Sample> next) {
  if (rule.aggregator != Aggregator::twa) return summary.result(rule.aggregator);
  if (summary.valid == 0) return kNan;
  return summary.weighted_average(bucket, {sample_before(source, bucket), if_valid(next)});
}

// Adds the step `store destination source event from to sample`, which erases a range of the
// destination and then writes the sample, if there is one.
void then_store(SeriesRef& source, const Rule& rule, Notice notice, TimeRange erased,
                std::string sample, Links& links) {
  links.then({"store", rule.destination, std::string(source.key().name),
              notice == Notice::event ? "event" : "", std::to_string(erased.from),
              std::to_string(erased.to), std::move(sample)});
}

void recompute(SeriesRef& source, const Rule& rule, Bucket bucket, Links& links) {
  const Summary summary = summary_of_open(source, rule, bucket);
  if (!summary.concerns(rule.aggregator))
    return then_store(source, rule, Notice::quiet, {bucket.begin, bucket.begin}, {}, links);
  const auto next = source.first_in({bucket.end, kTimeMax}, Direction::forward);
  const Sample sample{bucket.begin, result_of(source, rule, bucket, summary, next)};
  then_store(source, rule, Notice::quiet, kNoTimes, encode_sample(sample), links);
}

// Recomputes up to `limit` closed buckets that overlap the range, and erases the empty ones between
// them. Returns the timestamp behind the last of them if there are more.
std::optional<uint64_t> recompute_range(SeriesRef& source, const Rule& rule, TimeRange range,
                                        size_t limit, Links& links) {
  const uint64_t open = rule.buckets.at(source.newest().value_or(Sample()).time).begin;
  const uint64_t retained_from = source.retained().from;
  Bucket bucket = rule.buckets.at(std::max({range.from, retained_from, rule.since}));
  if (bucket.begin < retained_from && bucket.begin < open) bucket = rule.buckets.at(bucket.end);
  for (; bucket.begin < open && bucket.begin <= range.to; --limit) {
    if (limit == 0) return bucket.begin;
    recompute(source, rule, bucket, links);
    const auto sample = source.first_in({bucket.end, kTimeMax}, Direction::forward);
    if (!sample) break;
    const Bucket next = rule.buckets.at(sample->time);
    const TimeRange empty{bucket.end, std::min(next.begin - 1, range.to)};
    if (empty.from <= empty.to) then_store(source, rule, Notice::quiet, empty, {}, links);
    bucket = next;
  }
  return std::nullopt;
}

// What a rule has inherited becomes wrong when one of those samples changes.
void forget_inherited(SeriesRef& source, TimeRange changed) {
  bool has_changed = false;
  for (Rule& rule : source.root().rules) {
    if (changed.from >= rule.since || changed.to < rule.buckets.at(rule.since - 1).begin) continue;
    rule.since = 0;
    rule.inherited = {};
    has_changed = true;
  }
  if (has_changed) source.save_root(Notice::quiet);
}

// Returns the series of the step's key if it links to the series that the third word names.
std::optional<SeriesRef> linked_series(CommandContext& context) {
  std::optional<SeriesRef> series = series_at(context.space, context.open(0));
  if (series && !series->root().links_to(context.args[2])) series.reset();
  return series;
}

bool has_sample(SeriesRef& series, Sample sample) {
  const auto old = series.first_in({sample.time, sample.time}, Direction::forward);
  return old && std::bit_cast<uint64_t>(old->value) == std::bit_cast<uint64_t>(sample.value);
}

void store_step(CommandContext& context, Links& links) {
  const Args args = context.args;
  std::optional<SeriesRef> series = linked_series(context);
  if (!series) return links.then({"unlink", std::string(args[2]), std::string(args[1]), ""});
  const TimeRange erased = parse_time_range(args[4], args[5]).value_or(kNoTimes);
  if (series->first_in(erased, Direction::forward)) {
    series->erase(erased);
    context.events.set_event("ts.del");
  }
  const std::optional<Sample> sample = decode_sample(args[6]);
  if (!sample || (args[3].empty() && has_sample(*series, *sample))) return;
  series->put(*sample, args[3].empty() ? Notice::quiet : Notice::event);
  if (!args[3].empty()) context.events.set_event("ts.add:dest");
}

// unlink key other event
void unlink_step(CommandContext& context, Links& /*links*/) {
  std::optional<SeriesRef> series = linked_series(context);
  if (!series) return;
  series->root().unlink(context.args[2]);
  series->save_root(context.args[3].empty() ? Notice::quiet : Notice::event);
  if (!context.args[3].empty()) context.events.set_event("ts.deleterule:dest");
}

// latest source asker…
void latest_step(CommandContext& context, Links& links) {
  std::optional<SeriesRef> source = series_at(context.space, context.open(0));
  const Args asker = context.args.subspan(2);
  links.answer(asker, source ? open_bucket(*source, asker[1]) : "");
}

// Adds the step `probe key asker's-key broken unasked asker…`. Both lists have sized names.
void then_probe(std::string_view broken, std::string_view unasked, Args asker, Links& links) {
  if (unasked.empty()) return links.answer(asker, std::string(broken));
  object::ByteReader in(unasked);
  Words step{"probe", std::string(in.sized()), std::string(asker[1]), std::string(broken)};
  step.emplace_back(in.raw(in.remaining()));
  step.insert(step.end(), asker.begin(), asker.end());
  links.then(std::move(step));
}

void probe_step(CommandContext& context, Links& links) {
  std::string broken(context.args[3]);
  if (!linked_series(context)) object::ByteWriter(broken).sized(context.args[1]);
  then_probe(broken, context.args[4], context.args.subspan(5), links);
}

void unlink_all(Root& root, std::string_view names) {
  for (object::ByteReader in(names); in.remaining() != 0;) root.unlink(in.sized());
}

// `words` are those of TS.CREATERULE.
Parsed<Rule> parse_rule(Args words) {
  if (words.size() < 6 || words.size() > 7 || !same_name(words[3], "AGGREGATION"))
    return std::unexpected(kWrongArity);
  const auto aggregation = parse_aggregation(words.subspan(4));
  if (!aggregation) return std::unexpected(aggregation.error());
  if (aggregation->first.size() != 1)
    return std::unexpected("ERR TSDB: CREATERULE requires exactly one aggregation type");
  const auto alignment = parse_time(words.size() == 7 ? words[6] : "0");
  if (!alignment) return std::unexpected("ERR TSDB: Couldn't parse alignTimestamp");
  if (words[1] == words[2])
    return std::unexpected("ERR TSDB: the source key and destination key should be different");
  return Rule{std::string(words[2]), aggregation->first[0], {aggregation->second, *alignment}};
}

// adopt destination source broken-links-of-source createrule…
void adopt_step(CommandContext& context, Links& links) {
  std::optional<SeriesRef> series = existing_series(context);
  if (!series || !verify_links(context, *series, links)) return;
  Root& root = series->root();
  if (!root.rules.empty())
    return context.reply.error("ERR TSDB: the destination key already has a dst rule");
  if (root.source)
    return context.reply.error("ERR TSDB: the destination key already has a src rule");
  root.source = std::string(context.args[2]);
  series->save_root();
  context.events.set_event("ts.createrule:dest");
  Words attach{"attach"};
  attach.insert(attach.end(), context.args.begin() + 2, context.args.end());
  links.then(std::move(attach));
}

// attach source broken-links createrule…
void attach_step(CommandContext& context, Links& /*links*/) {
  Parsed<Rule> rule = parse_rule(context.args.subspan(3));
  if (!rule) return context.reply.error(rule.error().text);
  std::optional<SeriesRef> series = existing_series(context);
  if (!series) return;
  if (const auto newest = series->newest()) rule->since = newest->time + 1;
  unlink_all(series->root(), context.args[2]);
  series->root().unlink(rule->destination);
  series->root().rules.push_back(*std::move(rule));
  series->save_root();
  context.events.set_event("ts.createrule:src");
  context.reply.ok();
}

// spawn destination root labels
void spawn_step(CommandContext& context, Links& /*links*/) {
  const coordinator::KeyRef key = context.open(0);
  if (key.exists) return;
  SeriesRef(context.space, key)
      .create(Root::decode(context.args[2], key.key.name), decode_labels(context.args[3]));
  context.events.set_event("ts.create");
}

// rename key new-name. RENAME then finds a series without links, because they belong to the new
// name.
void rename_step(CommandContext& context, Links& links) {
  std::optional<SeriesRef> series = series_at(context.space, context.open(0));
  if (!series || series->root().links().empty()) return;
  series->root().unlink(context.args[2]);
  const Words others = series->root().links();
  if (!links.require(others)) return;
  series->save_root_as(context.args[2], Notice::quiet);
  for (const std::string& other : others)
    links.then({"relink", other, std::string(context.args[1]), std::string(context.args[2])});
}

// relink key old-name new-name
void relink_step(CommandContext& context, Links& /*links*/) {
  std::optional<SeriesRef> series = linked_series(context);
  if (!series) return;
  Root& root = series->root();
  root.unlink(context.args[3]);
  if (root.source) root.source = std::string(context.args[3]);
  for (Rule& rule : root.rules) {
    if (rule.destination == context.args[2]) rule.destination = context.args[3];
  }
  series->save_root(Notice::quiet);
}

constexpr Step kRuleSteps[] = {
    {"ts.createrule", 5, true, ts_createrule_step},
    {"ts.deleterule", 3, true, ts_deleterule_step},
    {"dyn.compact", 4, true, dyn_compact_step},
    {"adopt", 10, true, adopt_step},
    {"attach", 9, true, attach_step},
    {"latest", 4, false, latest_step},
    {"probe", 7, false, probe_step},
    {"relink", 4, true, relink_step},
    {"rename", 3, true, rename_step},
    {"renamenx", 3, true, rename_step},
    {"spawn", 4, true, spawn_step},
    {"store", 7, true, store_step},
    {"unlink", 4, true, unlink_step},
};

}  // namespace

ConstList<Step> rule_steps() { return kRuleSteps; }

std::string encode_sample(Sample sample) {
  std::string bytes;
  object::ByteWriter out(bytes);
  out.varint(sample.time);
  out.fixed64(std::bit_cast<uint64_t>(sample.value));
  return bytes;
}

std::optional<Sample> decode_sample(std::string_view bytes) {
  object::ByteReader in(bytes);
  const Sample sample{in.varint(), std::bit_cast<double>(in.fixed64())};
  if (!in.finished() || sample.time > kTimeMax) return std::nullopt;
  return sample;
}

// twa needs the timestamps of all samples, so it inherits nothing.
Summary summary_of_open(SeriesRef& source, const Rule& rule, Bucket bucket) {
  const TimeRange all = times_of(bucket);
  if (rule.aggregator == Aggregator::twa || rule.since == 0 || !all.contains(rule.since - 1))
    return summarize(source, all);
  return summarize(source, {rule.since, all.to}, rule.inherited);
}

std::optional<Sample> sample_before(SeriesRef& source, Bucket bucket) {
  if (bucket.begin == 0) return std::nullopt;
  return if_valid(source.first_in({0, bucket.begin - 1}, Direction::backward));
}

std::string open_bucket(SeriesRef& source, std::string_view destination) {
  const Rule* const rule = source.root().rule_for(destination);
  const std::optional<Sample> newest = source.newest();
  if (rule == nullptr || !newest) return {};
  const Bucket bucket = rule->buckets.at(newest->time);
  const Summary summary = summary_of_open(source, *rule, bucket);
  if (!summary.concerns(Aggregator::count_all)) return {};
  return encode_sample({bucket.begin, result_of(source, *rule, bucket, summary, std::nullopt)});
}

bool require_destinations(SeriesRef& source, uint64_t time, Links& links) {
  if (source.root().rules.empty()) [[likely]]
    return true;
  const std::optional<Sample> newest = source.newest_for_write();
  const auto stays_open = [&](const Rule& rule) {
    return newest && times_of(rule.buckets.at(newest->time)).contains(time);
  };
  return std::ranges::all_of(source.root().rules, stays_open) ||
         links.require(source.root().links());
}

// A bucket is closed or computed again before the write, which may drop its samples for their age.
void put_and_compact(SeriesRef& source, Sample sample, std::optional<Sample> newest,
                     StaleBuckets& stale, Links& links) {
  const std::vector<Rule>& rules = source.root().rules;
  if (rules.empty() || !newest) [[likely]]
    return source.put(sample);
  recompute_stale(source, stale, links, source.retained_from(sample.time));
  forget_inherited(source, {sample.time, sample.time});
  for (const Rule& rule : rules) {
    const Bucket open = rule.buckets.at(newest->time);
    if (sample.time < open.end) continue;
    const Summary summary = summary_of_open(source, rule, open);
    if (!summary.concerns(rule.aggregator)) continue;
    const Sample closed{open.begin, result_of(source, rule, open, summary, sample)};
    then_store(source, rule, Notice::event, kNoTimes, encode_sample(closed), links);
  }
  source.put(sample);
  for (size_t rule = 0; rule < rules.size(); ++rule) {
    const auto& buckets = rules[rule].buckets;
    if (sample.time < buckets.at(newest->time).begin)
      stale.emplace(buckets.at(sample.time).begin, rule);
  }
}

void recompute_stale(SeriesRef& source, StaleBuckets& stale, Links& links, uint64_t until) {
  for (; !stale.empty() && stale.begin()->first < until; stale.erase(stale.begin())) {
    const Rule& rule = source.root().rules[stale.begin()->second];
    recompute(source, rule, rule.buckets.at(stale.begin()->first), links);
  }
}

void erase_and_compact(SeriesRef& source, TimeRange range, Links& links) {
  const std::optional<Sample> newest = source.newest();
  const auto first = source.first_in(range, Direction::forward);
  const auto last = source.first_in(range, Direction::backward);
  source.erase(range);
  if (!newest || !first || !last) return;
  forget_inherited(source, {first->time, last->time});
  for (const Rule& rule : source.root().rules) {
    const uint64_t open = rule.buckets.at(newest->time).begin;
    const Bucket head = rule.buckets.at(first->time), tail = rule.buckets.at(last->time);
    if (head.end < tail.begin)
      then_store(source, rule, Notice::quiet, {head.end, tail.begin - 1}, {}, links);
    if (head.begin != open) recompute(source, rule, head, links);
    if (tail.begin != open && tail.begin != head.begin) recompute(source, rule, tail, links);
  }
}

bool verify_links(CommandContext& context, SeriesRef& series, Links& links) {
  if (links.answer()) {
    unlink_all(series.root(), *links.answer());
    return true;
  }
  std::string names;
  for (const std::string& name : series.root().links()) object::ByteWriter(names).sized(name);
  if (!names.empty()) then_probe({}, names, context.args, links);
  return names.empty();
}

void ts_createrule_step(CommandContext& context, Links& links) {
  const Args args = context.args;
  if (const Parsed<Rule> rule = parse_rule(args); !rule)
    return reply_failure(context, rule.error());
  std::optional<SeriesRef> series = existing_series(context);
  if (!series || !verify_links(context, *series, links)) return;
  if (series->root().source)
    return context.reply.error("ERR TSDB: the source key already has a source rule");
  if (series->root().rules.size() == kRulesMax)
    return context.reply.error("ERR TSDB: a time series can have at most 256 rules");
  Words adopt{"adopt", std::string(args[2]), std::string(args[1]),
              std::string(links.answer().value_or(""))};
  adopt.insert(adopt.end(), args.begin(), args.end());
  links.then(std::move(adopt));
}

void ts_deleterule_step(CommandContext& context, Links& links) {
  std::optional<SeriesRef> series = existing_series(context);
  if (!series) return;
  if (series->root().rule_for(context.args[2]) == nullptr)
    return context.reply.error("ERR TSDB: compaction rule does not exist");
  series->root().unlink(context.args[2]);
  series->save_root();
  context.events.set_event("ts.deleterule:src");
  links.then({"unlink", std::string(context.args[2]), std::string(context.args[1]), "event"});
  context.reply.ok();
}

void dyn_compact_step(CommandContext& context, Links& links) {
  constexpr size_t kBucketsAtOnce = 1024;
  Parsed<TimeRange> range = parse_time_range(context.args[2], context.args[3]);
  if (!range) return context.reply.error(range.error().text);
  std::optional<SeriesRef> series = series_at(context.space, context.open(0));
  if (!series || series->root().rules.empty()) return context.reply.ok();
  if (!links.require(series->root().links())) return;
  const std::vector<Rule>& rules = series->root().rules;
  // A merged sample may also have closed the bucket of its predecessor.
  const auto before =
      series->first_in({0, std::max(range->from, uint64_t{1}) - 1}, Direction::backward);
  if (before) range->from = before->time;
  std::optional<uint64_t> rest;
  for (const Rule& rule : rules) {
    if (const auto own =
            recompute_range(*series, rule, *range, kBucketsAtOnce / rules.size(), links))
      rest = std::min(*own, rest.value_or(kTimeMax));
  }
  if (!rest) return context.reply.ok();
  context.reply.integer(static_cast<int64_t>(*rest));
}

bool announce_new_name(CommandContext& context) {
  if (context.is_away(0)) {
    object::ByteReader root(context.remote_keys->part());  // Its id and its expiry come first.
    root.sized();
    root.varint();
    if (Root::decode(root.sized(), context.args[1]).links().empty()) return true;
    context.reply.raw(kLacksLinks);
    return false;
  }
  const size_t begin = context.reply.buffer().size();
  Links::run_here(context, rename_step);
  return context.reply.buffer().size() == begin;
}

}  // namespace quorate::redis::series
