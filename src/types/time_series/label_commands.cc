// TS.QUERYINDEX, TS.MGET, TS.MRANGE and TS.MREVRANGE, which find series by their labels on all
// shards of all nodes.
//
// The client's shard scatters the command with a *task* as an additional first argument, and each
// shard returns encoded Matches. A first round returns the versions of the series, and the last one
// their rows. If a series has changed in between or is locked, the command runs again in a
// DistributedTransaction that locks the matches (docs/internals/time-series.md, "Labels").
#include <algorithm>
#include <iterator>
#include <map>
#include <memory>
#include <utility>

#include "quorate/acl/acl_users.h"
#include "quorate/dispatch/routing/gathered_request.h"
#include "quorate/dispatch/transactions/distributed_transaction.h"
#include "quorate/protocol/resp/error_reply.h"
#include "quorate/protocol/resp/reply_reader.h"

#include "types/time_series/compaction.h"
#include "types/time_series/label_index.h"
#include "types/time_series/label_query.h"
#include "types/time_series/series_type.h"

namespace quorate::redis::series {
namespace {

using Parts = runtime::Result<std::vector<std::string>>;

// A task is one byte for its round, and pairs in the form of labels. With LATEST the first two
// rounds return the pairs for the next one, because the source of a series may be on any shard.
enum class Round : char {
  versions = 'v',      // It returns Matches without rows, whose labels are (source, destination).
  open_buckets = 'o',  // It returns (destination, encoded sample).
  rows = 'r',
};

struct ShardTask {
  LabelQuery query;
  uint16_t db = 0;
  std::optional<object::SlotSet> slots;  // none: all
  Round round = Round::rows;
  Labels pairs;  // sorted

  bool covers(uint16_t slot) const { return !slots || slots->contains(slot); }
};

uint64_t version_if_unlocked(ShardEngine& engine, const object::Key& key) {
  if (engine.coordinator().lock_table().closed(key)) return Match::kLocked;
  coordinator::KeySpace& space = engine.coordinator().keys();
  return space.version({key, engine.store().find(key), true});
}

// Returns what the task wants of a series, which may be empty.
runtime::Result<std::string> examine(ShardEngine& engine, const ShardTask& task, SeriesRef& series,
                                     size_t& values) {
  Match match{std::string(series.key().name)};
  if (task.round == Round::open_buckets) {
    for (const Rule& rule : series.root().rules) {
      if (std::ranges::binary_search(task.pairs, std::pair(match.name, rule.destination)))
        match.labels.emplace_back(rule.destination, open_bucket(series, rule.destination));
    }
    return encode_labels(match.labels);
  }
  match.labels = series.labels();
  if (!task.query.matches(match.labels)) return "";
  if (task.query.kind == LabelQuery::Kind::names) return Match{match.name}.encode();
  match.version = version_if_unlocked(engine, series.key());
  if (task.round == Round::versions) {
    const std::optional<std::string>& source = series.root().source;
    match.labels.clear();
    if (source && task.query.range.wants_latest) match.labels.emplace_back(*source, match.name);
    return match.encode();
  }
  const auto open =
      std::ranges::lower_bound(task.pairs, match.name, {}, &Labels::value_type::first);
  const bool has_open = open != task.pairs.end() && open->first == match.name;
  Parsed<Rows> rows = task.query.range.run(series, decode_sample(has_open ? open->second : ""));
  if (!rows) return runtime::fail(std::string(rows.error().text));
  values += rows->values.size();
  if (values > kResultValuesMax) return runtime::fail(std::string(kResultTooLarge));
  match.rows = *std::move(rows);
  return match.encode();
}

std::unexpected<runtime::Error> unreadable(const std::string& reason) {
  return runtime::fail("ERR the keys could not be read from disk: " + reason);
}

runtime::Async<Parts> examine_shard(ShardEngine& engine, std::shared_ptr<const ShardTask> task) {
  LabelIndex& index = LabelIndex::of(engine);
  std::vector<LabelIndex::Id> ids;
  if (task->round == Round::open_buckets) {
    for (const auto& pair : task->pairs) {
      const uint16_t slot = engine.placement().key(pair.first, task->db).slot;
      if (engine.store().shape().owns(slot) && (ids.empty() || ids.back().second != pair.first))
        ids.emplace_back(slot, pair.first);
    }
  } else {
    auto finding = index.find(task->db, task->query.required_labels());
    runtime::Result<std::vector<LabelIndex::Id>> found = co_await finding;
    if (!found) co_return unreadable(found.error().message);
    ids = *std::move(found);
  }
  std::vector<std::string> parts;
  size_t values = 0;
  for (const LabelIndex::Id& id : ids) {
    if (!task->covers(id.first)) continue;
    runtime::Async<runtime::Status> loading = index.load(task->db, id);
    const runtime::Status status = co_await loading;
    if (!status) co_return unreadable(status.error().message);
    try {
      std::optional<SeriesRef> series = index.open(task->db, id);
      if (!series) continue;
      runtime::Result<std::string> part = examine(engine, *task, *series, values);
      if (!part) co_return std::unexpected(part.error());
      if (!part->empty()) parts.push_back(*std::move(part));
    } catch (const storage::UnreadableSegment& error) {
      co_return unreadable(error.what());
    }
  }
  co_return parts;
}

runtime::Async<void> report_shard(ShardEngine& engine, std::shared_ptr<const ShardTask> task,
                                  ShardEngine::Continuation<Parts> done) {
  runtime::Async<Parts> examining = examine_shard(engine, std::move(task));
  Parts parts = co_await examining;
  done(std::move(parts));
}

void examine_node(ShardEngine& engine, ShardTask task, std::string_view encoded_task,
                  std::function<void(Parts)> done) {
  task.round = encoded_task.empty() ? Round::rows : Round{encoded_task[0]};
  task.pairs = decode_labels(encoded_task.substr(encoded_task.empty() ? 0 : 1));
  std::ranges::sort(task.pairs);
  engine.on_every_shard_async<Parts>(
      [shared = std::make_shared<const ShardTask>(std::move(task))](
          ShardEngine& shard, ShardEngine::Continuation<Parts> finish) {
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

// The command of a client, on its shard.
class ScatteredQuery : public std::enable_shared_from_this<ScatteredQuery> {
 public:
  ScatteredQuery(CommandContext& context, Args args, ShardTask task)
      : engine_(context.engine), task_(std::move(task)), finish_(context.defer()) {
    Request request = context.request();
    request.args = args;
    request.keys = {};
    request_.add(request);
    request_.seal();
  }

  void start() {
    const bool needs_versions = validates() || task_.query.range.wants_latest;
    scatter(needs_versions ? Round::versions : Round::rows, {});
  }

 private:
  // A transaction or a script has its locks already, and could deadlock with a second transaction.
  bool validates() const {
    return task_.query.kind != LabelQuery::Kind::names &&
           request_.request(0).transaction == nullptr;
  }

  void scatter(Round round, const std::string& pairs) {
    const std::string task = static_cast<char>(round) + pairs;
    const auto done = [self = shared_from_this(), round](Parts parts) {
      self->gathered(round, std::move(parts));
    };
    if (!engine_.clustered()) return examine_node(engine_, task_, task, done);
    Request request = request_.request(0);
    std::vector<std::string_view> args{request.args[0], task};
    std::ranges::copy(request.args.subspan(1), std::back_inserter(args));
    request.args = args;
    request.by_internal_client = true;  // The client's call has been counted.
    GatheredRequest::start(engine_, request, GatheredRequest::Missing::fail,
                           [done](const runtime::Status& status, const GatheredReply& reply) {
                             if (!status) return done(std::unexpected(status.error()));
                             std::vector<std::string> parts;
                             for (const std::string& elements : reply.elements()) {
                               for (ReplyReader in(elements); !in.rest().empty();)
                                 parts.emplace_back(in.bulk());
                             }
                             done(std::move(parts));
                           });
  }

  void fail(std::string_view error) {
    finish_([error](ReplyWriter& reply) { reply.error(error); });
  }

  bool may_read(const std::string& name) const {
    const Request& request = request_.request(0);
    if (request.restricted_as == 0 || task_.query.kind == LabelQuery::Kind::names) return true;
    const auto user = engine_.users().find(request.restricted_as);
    const auto lets = [&](const AclSelector& each) { return each.lets_read(*request.spec, name); };
    return user != nullptr && std::ranges::any_of(user->selectors(), lets);
  }

  void gathered(Round round, Parts parts) {
    if (!parts) return fail(error_text(parts.error()));
    if (round == Round::open_buckets) {
      std::string pairs;
      for (const std::string& part : *parts) pairs += part;
      return scatter(Round::rows, pairs);
    }
    std::vector<Match> matches;
    size_t values = 0;
    for (std::string& part : *parts) {
      std::optional<Match> match = Match::decode(std::exchange(part, {}));
      if (!match) return fail("ERR invalid response from another node");
      if (!may_read(match->name))
        return fail("NOPERM the filter matches keys that the user may not read");
      values += match->rows.values.size();
      if (values > kResultValuesMax) return fail(kResultTooLarge);
      matches.push_back(*std::move(match));
    }
    if (round == Round::versions) return on_versions(matches);
    if (validates() && !are_unchanged(matches) && repeat_with_locks(matches)) return;
    finish_([&](ReplyWriter& reply) { task_.query.write(reply, std::move(matches)); });
  }

  // The versions of the sources are not known, so they are read under locks.
  void on_versions(const std::vector<Match>& matches) {
    std::string pairs;
    for (const Match& match : matches) {
      versions_[match.name] = match.version;
      pairs += encode_labels(match.labels);
      for (const auto& pair : match.labels) versions_.try_emplace(pair.first, Match::kLocked);
    }
    const bool has_locked =
        std::ranges::find(matches, Match::kLocked, &Match::version) != matches.end();
    const bool needs_locks = has_locked || !pairs.empty();
    if (needs_locks && validates() && repeat_with_locks(matches)) return;
    scatter(pairs.empty() ? Round::rows : Round::open_buckets, pairs);
  }

  bool are_unchanged(const std::vector<Match>& matches) const {
    const auto is_unchanged = [this](const Match& match) {
      const auto before = versions_.find(match.name);
      return match.version != Match::kLocked && before != versions_.end() &&
             before->second == match.version;
    };
    return matches.size() == versions_.size() && std::ranges::all_of(matches, is_unchanged);
  }

  // The transaction runs the command with the series of all rounds as its keys, which follow the
  // arguments. Returns false, and does nothing, where MGET would not be atomic either.
  bool repeat_with_locks(const std::vector<Match>& matches) {
    for (const Match& match : matches) versions_.try_emplace(match.name, match.version);
    Request request = request_.request(0);
    std::vector<std::string_view> args(request.args.begin(), request.args.end());
    std::vector<object::Key> keys;
    for (const auto& [name, version] : versions_) {
      args.emplace_back(name);
      keys.push_back(engine_.placement().key(name, request.db));
    }
    request.args = args;
    request.keys = keys;
    request.by_internal_client = true;  // The client's call has been counted.
    if (!DistributedTransaction::can_lock_for_read(engine_, request)) return false;
    const auto forward = [self = shared_from_this()](const std::vector<std::string>& replies) {
      self->finish_([&replies](ReplyWriter& reply) { reply.raw(replies[0]); });
    };
    DistributedTransaction::start(engine_, request,
                                  std::make_shared<ReplyParts>(1, forward)->sink(0));
    return true;
  }

  ShardEngine& engine_;
  const ShardTask task_;
  RequestCopies request_;
  Finish finish_;
  std::map<std::string, uint64_t> versions_;  // by the name of the series
};

template <LabelQuery::Kind Which>
void label_command(CommandContext& context) {
  const bool is_part = context.slots != nullptr;
  // The command has keys only if ScatteredQuery::repeat_with_locks() has appended them.
  const Args args = context.args.first(context.args.size() - context.keys.size());
  Parsed<LabelQuery> query = LabelQuery::parse(Which, args.subspan(is_part ? 2 : 1));
  if (!query) return reply_failure(context, query.error());
  ShardTask task{*std::move(query), context.db, std::nullopt, Round::rows, {}};
  if (!is_part) return std::make_shared<ScatteredQuery>(context, args, std::move(task))->start();
  task.slots = *context.slots;
  examine_node(context.engine, std::move(task), context.args[1],
               [finish = std::make_shared<Finish>(context.defer())](const Parts& parts) {
                 (*finish)([&](ReplyWriter& reply) {
                   if (!parts) return reply.error(error_text(parts.error()));
                   reply.array(parts->size());
                   for (const std::string& part : *parts) reply.bulk(part);
                 });
               });
}

// ---- the table's entries

constexpr std::string_view kMultiRangeSyntax = QUORATE_RANGE_OPTIONS
    " labels<WITHLABELS|SELECTED_LABELS=label*>? FILTER=filter* "
    "GROUPBY=group(label REDUCE=reducer)?";
constexpr std::string_view kOverMatches =
    "O(S) for S series that meet the first matcher, and O(M) for M samples in their ranges";

constexpr CommandSpec kLabelCommands[] = {
    CommandSpec("ts.mget", -3, command_flag::kReadonly, {},
                &label_command<LabelQuery::Kind::newest>,
                "LATEST? labels<WITHLABELS|SELECTED_LABELS=label*>? FILTER=filter*", "1.0.0",
                kOverMatches, "Reads the newest sample of each time series with matching labels.",
                {.categories = kReaders, .gather = Gather::by_handler}),
    CommandSpec("ts.mrange", -4, command_flag::kReadonly, {},
                &label_command<LabelQuery::Kind::range>, kMultiRangeSyntax, "1.0.0", kOverMatches,
                "Reads a time range of each time series with matching labels, oldest first.",
                {.categories = kReaders, .gather = Gather::by_handler}),
    CommandSpec("ts.mrevrange", -4, command_flag::kReadonly, {},
                &label_command<LabelQuery::Kind::reverse_range>, kMultiRangeSyntax, "1.4.0",
                kOverMatches,
                "Reads a time range of each time series with matching labels, newest first.",
                {.categories = kReaders, .gather = Gather::by_handler}),
    CommandSpec("ts.queryindex", -2, command_flag::kReadonly, {},
                &label_command<LabelQuery::Kind::names>, "filter*", "1.0.0", kOverMatches,
                "Lists the time series with matching labels.",
                {.categories = kReaders, .gather = Gather::by_handler}),
};

}  // namespace

ConstList<CommandSpec> label_commands() { return kLabelCommands; }

}  // namespace quorate::redis::series
