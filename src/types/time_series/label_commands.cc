// TS.QUERYINDEX, TS.MGET, TS.MRANGE and TS.MREVRANGE, which find series by their labels on all
// shards of all nodes (docs/internals/time-series.md, "Labels").
//
// The client's shard scatters the command with a task (label_scan.h) as an additional first
// argument. A first round returns the versions of the series, and the last one their rows. If a
// series has changed in between or is locked, the command runs again in a DistributedTransaction
// that locks the matches.
#include <algorithm>
#include <iterator>
#include <memory>
#include <optional>
#include <set>
#include <utility>

#include "quorate/acl/acl_users.h"
#include "quorate/dispatch/routing/gathered_request.h"
#include "quorate/dispatch/transactions/distributed_transaction.h"
#include "quorate/dispatch/transactions/pending_replies.h"
#include "quorate/engine/shard_engine.h"
#include "quorate/protocol/resp/error_reply.h"
#include "quorate/protocol/resp/reply_reader.h"
#include "quorate/session/session_table.h"

#include "types/time_series/label_query.h"
#include "types/time_series/label_scan.h"
#include "types/time_series/links.h"
#include "types/time_series/series_type.h"

namespace quorate::redis::series {
namespace {

using runtime::Async;
using Names = std::set<std::string>;

// Labels have no locks, so a query under locks is repeated while new series appear. After this many
// attempts it pauses the writes of all clients, so that it does not starve.
constexpr unsigned kAttemptsBeforePause = 3;

// The result of one round.
struct Scanned {
  std::vector<Match> matches;  // sorted by name
  std::string pairs;           // for the next round
  std::set<std::string> index_versions;

  // Adds the matches of a round of versions, and their sources.
  void add_names_to(Names& names) const {
    for (const Match& match : matches) {
      names.insert(match.name);
      for (const auto& pair : match.labels) names.insert(pair.first);
    }
  }
  bool has_locked_series() const {
    return std::ranges::contains(matches, Match::kLocked, &Match::version);
  }
  bool has_no_series_beyond(const Scanned& earlier) const {
    return index_versions == earlier.index_versions &&
           std::ranges::includes(earlier.matches, matches, {}, &Match::name, &Match::name);
  }
  bool is_unchanged_since(const Scanned& earlier) const {
    return has_no_series_beyond(earlier) &&
           std::ranges::equal(matches, earlier.matches, {}, &Match::version, &Match::version);
  }
};
using ScanResult = runtime::Result<Scanned>;
using Attempt = std::optional<ScanResult>;  // It is empty if the attempt must be repeated.

std::unexpected<runtime::Error> invalid_part() {
  return runtime::fail("ERR invalid response from another node");
}

std::unexpected<runtime::Error> matches_have_changed() {
  return runtime::fail(ErrorCode::try_again, "the set of matching series has changed");
}

// The command of a client, on its shard.
class ScatteredQuery {
 public:
  ScatteredQuery(CommandContext& context, Args args, LabelScan scan)
      : engine_(engine_of(context)), scan_(std::move(scan)), finish_(context.defer()) {
    Request request = context.request();
    request.args = args;
    request.keys = {};
    request.by_internal_client = true;  // The client's call has been counted.
    request_.add(request);
    request_.seal();
    for (const object::Key& key : context.keys) locked_.emplace(key.name);
    if (request.transaction != nullptr) transaction_ = *request.transaction;
  }

  Async<void> run() {
    const bool has_all_slots =
        !engine_.clustered() && request().transaction != nullptr && locked_.empty();
    if (has_all_slots) return read_once();
    if (transaction_ != nullptr || !locked_.empty()) return read_under_locks();
    return read_optimistically();
  }

 private:
  const Request& request() const { return request_.request(0); }

  Async<void> read_once() {
    ScanResult versions;
    if (scan_.query.range.wants_latest) {
      versions = co_await scatter(Round::versions, {});
      if (!versions) co_return fail(versions.error());
      Names names;
      versions->add_names_to(names);
      const runtime::Status moved = co_await move_first(names);
      if (!moved) co_return fail(moved.error());
    }
    ScanResult rows = co_await read_rows(versions->pairs);
    reply(std::move(rows));
  }

  // The versions of the sources are not known, so a query with sources needs locks.
  Async<void> read_optimistically() {
    const ScanResult versions = co_await scatter(Round::versions, {});
    if (!versions) co_return fail(versions.error());
    Names names;
    versions->add_names_to(names);
    const bool needs_locks = versions->has_locked_series() || !versions->pairs.empty();
    if (!needs_locks || !can_lock(names)) {
      ScanResult rows = co_await read_rows(versions->pairs);
      const bool is_final = !rows || rows->is_unchanged_since(*versions);
      if (is_final || !can_lock(names)) co_return reply(std::move(rows));
    }
    Async<std::string> repeating = repeat_with_locks(std::move(names));
    std::string text = co_await repeating;
    if (!engine_.clustered() && code_in_reply(text) == ErrorCode::try_again) {
      repeating = repeat_with_locks({});
      text = co_await repeating;
    }
    finish_([&text](ReplyWriter& to) { to.raw(text); });
  }

  // The result never depends on the pause, which only lets an attempt succeed. A lone node does not
  // repeat its attempt, because it can lock all slots instead.
  Async<void> read_under_locks() {
    Attempt rows;
    const unsigned attempts = transaction_ == nullptr ? 1 : kAttemptsBeforePause;
    for (unsigned attempt = 0; !rows && attempt < attempts; ++attempt) {
      rows = co_await try_under_locks();
    }
    if (!rows && transaction_ != nullptr) {
      rows = co_await try_while_writes_pause();
    }
    if (!rows) co_return reply(matches_have_changed());
    reply(*std::move(rows));
  }

  Async<Attempt> try_while_writes_pause() {
    ClientPause& pause = engine_.sessions().pause();
    const auto id = static_cast<int64_t>(engine_.random().next());
    const runtime::Clock& clock = engine_.loop().clock();
    const uint64_t deadline_us = clock.monotonic_us() + ClientPause::kQueryPauseUs;
    pause.set_by_query(id, true, ClientPause::Reach::cluster);
    Attempt rows;
    while (!rows && clock.monotonic_us() < deadline_us) {
      rows = co_await try_under_locks();
    }
    pause.set_by_query(id, false, ClientPause::Reach::cluster);
    co_return rows;
  }

  Async<Attempt> try_under_locks() {
    ScanResult versions = co_await scatter(Round::versions, {});
    if (!versions) co_return Attempt(std::move(versions));
    const size_t locked_before = locked_.size();
    const runtime::Status status = co_await lock(*versions);
    if (!status) co_return Attempt(std::unexpected(status.error()));
    if (transaction_ != nullptr && !transaction_->commits_once() &&
        transaction_->has_uncommitted_effects()) {
      const bool has_committed = co_await transaction_->commit_round();
      if (has_committed) co_return Attempt();
      co_return Attempt(std::unexpected(error_in_text(reason_of(kNothingDone))));
    }
    // A series may have got another source before it was locked.
    if (scan_.query.range.wants_latest && locked_.size() != locked_before) co_return Attempt();

    ScanResult rows = co_await read_rows(versions->pairs);
    if (rows && !rows->has_no_series_beyond(*versions)) co_return Attempt();
    co_return Attempt(std::move(rows));
  }

  // A lone node cannot add locks to a transaction.
  Async<runtime::Status> lock(const Scanned& versions) {
    Names names;
    versions.add_names_to(names);
    std::erase_if(names, [this](const std::string& name) { return !locked_.insert(name).second; });
    if (names.empty()) co_return runtime::Status();
    if (transaction_ == nullptr) co_return matches_have_changed();
    const runtime::Status moved = co_await move_first(names);
    if (!moved) co_return moved;
    const std::vector<object::Key> keys = keys_named(names);
    co_return co_await transaction_->lock_more(keys);
  }

  // A series that a colocation rule has yet to move would be locked and sought in its new slot.
  Async<runtime::Status> move_first(const Names& names) {
    if (!engine_.placement().is_changing() || request().transaction == nullptr)
      co_return runtime::Status();
    const std::vector<object::Key> keys = keys_named(names);
    co_return co_await engine_.placement().move_first(keys);
  }

  std::vector<object::Key> keys_named(const Names& names) const {
    std::vector<object::Key> keys;
    for (const std::string& name : names) keys.push_back(engine_.placement().key(name, scan_.db));
    return keys;
  }

  // Returns false where MGET would not be atomic either.
  bool can_lock(const Names& names) const {
    const std::vector<object::Key> keys = keys_named(names);
    Request with_keys = request();
    with_keys.keys = keys;
    return DistributedTransaction::can_lock_for_read(engine_, with_keys);
  }

  // The transaction runs the command with these series as its keys, which follow the arguments.
  // Without any, a lone node locks all slots.
  Async<std::string> repeat_with_locks(Names names) {
    std::vector<std::string_view> args(request().args.begin(), request().args.end());
    args.insert(args.end(), names.begin(), names.end());
    const std::vector<object::Key> keys = keys_named(names);
    Request with_keys = request();
    with_keys.args = args;
    with_keys.keys = keys;
    PendingReplies replies(1);
    DistributedTransaction::start(engine_, with_keys, replies.sink(0),
                                  keys.empty() && !engine_.clustered());
    co_await replies.receive();
    co_return std::move(replies.all()[0]);
  }

  Async<ScanResult> read_rows(std::string pairs) {
    if (!pairs.empty()) {
      ScanResult buckets = co_await scatter(Round::open_buckets, std::move(pairs));
      if (!buckets) co_return buckets;
      pairs = std::move(buckets->pairs);
    }
    co_return co_await scatter(Round::rows, std::move(pairs));
  }

  Async<ScanResult> scatter(Round round, std::string pairs) {
    std::string task = static_cast<char>(round) + pairs;
    if (transaction_ != nullptr && transaction_->commits_once())
      task.insert(0, task_prefix_for(transaction_->id()));
    const runtime::Channel<Parts> gathered;
    if (engine_.clustered()) {
      Request with_task = request();
      std::vector<std::string_view> args{with_task.args[0], task};
      std::ranges::copy(with_task.args.subspan(1), std::back_inserter(args));
      with_task.args = args;
      GatheredRequest::start(engine_, with_task, GatheredRequest::Missing::fail,
                             [send = gathered.sender()](const auto& status, const auto& replies) {
                               if (!status) return send(std::unexpected(status.error()));
                               send(replies.elements());
                             });
    } else {
      scan_labels(engine_, scan_, task, gathered.sender());
    }
    Parts parts = co_await gathered;
    if (!parts) co_return std::unexpected(parts.error());
    co_return decode(round, *std::move(parts));
  }

  ScanResult decode(Round round, std::vector<std::string> parts) const {
    Scanned scanned;
    size_t values = 0;
    for (std::string& stored : parts) {
      const std::string part = std::exchange(stored, {});
      if (part.empty()) return invalid_part();
      const std::string_view bytes = std::string_view(part).substr(1);
      if (PartTag{part[0]} == PartTag::pairs) {
        scanned.pairs += bytes;
      } else if (PartTag{part[0]} == PartTag::index_version) {
        scanned.index_versions.emplace(bytes);
      } else if (std::optional<Match> match = Match::decode(bytes)) {
        if (!may_read(match->name))
          return runtime::fail("NOPERM the filter matches keys that the user may not read");
        values += match->rows.values.size();
        if (values > kResultValuesMax) return runtime::fail(std::string(kResultTooLarge));
        if (round == Round::versions) scanned.pairs += encode_labels(match->labels);
        scanned.matches.push_back(*std::move(match));
      } else {
        return invalid_part();
      }
    }
    std::ranges::sort(scanned.matches, {}, &Match::name);
    return scanned;
  }

  bool may_read(const std::string& name) const {
    if (request().restricted_as == 0 || scan_.query.kind == LabelQuery::Kind::names) return true;
    const auto user = engine_.users().find(request().restricted_as);
    const auto lets = [&](const AclSelector& each) {
      return each.lets_read(*request().spec, engine_.databases().shown(scan_.db), name);
    };
    return user != nullptr && std::ranges::any_of(user->selectors(), lets);
  }

  void fail(const runtime::Error& error) {
    finish_([&error](ReplyWriter& to) { to.error(error_text(error)); });
  }

  void reply(ScanResult rows) {
    if (!rows) return fail(rows.error());
    finish_([&](ReplyWriter& to) { scan_.query.write(to, std::move(rows->matches)); });
  }

  ShardEngine& engine_;
  const LabelScan scan_;
  RequestCopies request_;
  Finish finish_;
  std::shared_ptr<TransactionCoordinator> transaction_;  // in a cluster, if the caller has locks
  Names locked_;
};

// A read that need not see every acknowledged write does not wait for transactions either.
bool reads_strictly(const CommandContext& context) {
  const cluster::Quorum quorum =
      context.request().quorums.in(context.env.shard_cluster()->view()->quorum());
  return quorum.read + quorum.write > quorum.replicas;
}

template <LabelQuery::Kind Which>
void label_command(CommandContext& context) {
  const bool is_part = context.slots != nullptr;
  // The command has keys only if ScatteredQuery::repeat_with_locks() has appended them.
  const Args args = context.args.first(context.args.size() - context.keys.size());
  Parsed<LabelQuery> query = LabelQuery::parse(Which, args.subspan(is_part ? 2 : 1));
  if (!query) return reply_failure(context, query.error());
  LabelScan scan{*std::move(query), context.db};
  if (!is_part) {
    return context.env.coroutines().start(
        std::make_unique<ScatteredQuery>(context, args, std::move(scan)));
  }
  scan.slots = *context.slots;
  scan.awaits_intents = reads_strictly(context);
  scan_labels(engine_of(context), std::move(scan), context.args[1],
              [finish = std::make_shared<Finish>(context.defer())](const Parts& parts) {
                (*finish)([&](ReplyWriter& reply) {
                  if (!parts) return reply.error(error_text(parts.error()));
                  write_text_array(reply, *parts);
                });
              });
}

// ---- the table's entries

constexpr std::string_view kMultiRangeSyntax = QUORATE_RANGE_OPTIONS
    " labels<WITHLABELS|SELECTED_LABELS=label*>? FILTER=filter* "
    "GROUPBY=group(label REDUCE=reducer)?";
constexpr std::string_view kOverMatches =
    "O(S) for S series that meet the first matcher, and O(M) for M samples in their ranges";
constexpr CommandOptions kSnapshotQuery{
    .categories = kReaders, .gather = Gather::by_handler, .locks_matches = true};

constexpr CommandSpec kLabelCommands[] = {
    CommandSpec(
        "ts.mget", -3, command_flag::kReadonly, {}, &label_command<LabelQuery::Kind::newest>,
        "LATEST? labels<WITHLABELS|SELECTED_LABELS=label*>? FILTER=filter*", "1.0.0", kOverMatches,
        "Reads the newest sample of each time series with matching labels.", kSnapshotQuery),
    CommandSpec("ts.mrange", -4, command_flag::kReadonly, {},
                &label_command<LabelQuery::Kind::range>, kMultiRangeSyntax, "1.0.0", kOverMatches,
                "Reads a time range of each time series with matching labels, oldest first.",
                kSnapshotQuery),
    CommandSpec("ts.mrevrange", -4, command_flag::kReadonly, {},
                &label_command<LabelQuery::Kind::reverse_range>, kMultiRangeSyntax, "1.4.0",
                kOverMatches,
                "Reads a time range of each time series with matching labels, newest first.",
                kSnapshotQuery),
    CommandSpec("ts.queryindex", -2, command_flag::kReadonly, {},
                &label_command<LabelQuery::Kind::names>, "filter*", "1.0.0", kOverMatches,
                "Lists the time series with matching labels.", kSnapshotQuery),
};

}  // namespace

ConstList<CommandSpec> label_commands() { return kLabelCommands; }

}  // namespace quorate::redis::series
