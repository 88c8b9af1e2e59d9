// The commands on members of a sorted set; those on ranges are in sorted_set_range_commands.cc,
// those over several sets in sorted_set_algebra_commands.cc. Source: Redis 7.2 t_zset.c.
//
// The handlers of blocking commands never block: as within a transaction, they reply null if there
// is no member.
#include <cmath>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "quorate/engine/arguments.h"
#include "quorate/engine/read_key.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/protocol/table/spec_parts.h"
#include "quorate/types/zset/sorted_set_ref.h"

#include "types/command_parts.h"
#include "types/named_elements.h"
#include "types/zset/sorted_set_range.h"
#include "types/zset/sorted_set_type.h"

namespace quorate::redis {
namespace {

using Way = SortedSetRef::Way;

// Returns nothing after writing an error reply.
std::optional<AddOptions> add_options(CommandContext& context) {
  AddOptions options;
  options.take(context.args, AddOptions::Of::zadd);
  const size_t rest = context.args.size() - options.end;
  std::string_view error;
  if (rest == 0 || rest % 2 != 0) {
    error = kSyntaxError;
  } else if (options.absent && options.present) {
    error = "ERR XX and NX options at the same time are not compatible";
  } else if ((options.greater && options.less) ||
             (options.absent && (options.greater || options.less))) {
    error = "ERR GT, LT, and/or NX options at the same time are not compatible";
  } else if (options.increment && rest > 2) {
    error = "ERR INCR option supports a single increment-element pair";
  } else {
    return options;
  }
  return refuse(context, error);
}

struct Added {
  enum class What : uint8_t { nothing, added, changed, kept, not_a_number };
  What what = What::nothing;
  double score = 0;
};

Added add_member(CommandContext& context, SortedSetRef& set, const AddOptions& options,
                 double score, std::string_view member) {
  const auto before = set.score(member);
  if (before ? options.absent : options.present) return {};
  // The addition also turns -0 into 0, as Redis 8 does.
  const double after = (options.increment ? before.value_or(0) : 0) + score;
  if (std::isnan(after)) return {Added::What::not_a_number};
  if (before && options.less && after >= *before) return {};
  if (before && options.greater && after <= *before) return {};
  const bool same = before && *before == after;
  if (options.increment && !same) {
    const double sum = set.increment(member, score, before);
    return {before ? Added::What::changed : Added::What::added, sum};
  }
  // With replicas, an unchanged member is written again, so that it survives a concurrent removal.
  if (!same || context.space.store().replicated()) set.set(member, after, !same);
  if (!before) return {Added::What::added, after};
  return {same ? Added::What::kept : Added::What::changed, after};
}

// Parses and adds the pairs of score and member that follow the options of ZADD and ZINCRBY.
void add_scored_members(CommandContext& context, const AddOptions& options) {
  std::vector<std::pair<std::string_view, double>> members;
  members.reserve((context.args.size() - options.end) / 2);
  for (size_t at = options.end; at < context.args.size(); at += 2) {
    const auto score = score_argument(context, at);
    if (!score) return;
    members.emplace_back(context.args[at + 1], *score);
  }
  add_members(context, options, members);
}

void reply_rank(CommandContext& context, bool reversed) {
  const Args args = context.args;
  if (args.size() > 4) return reply_wrong_arity(context);
  const bool with_score = args.size() == 4;
  if (with_score && !same_name(args[3], "WITHSCORE")) return context.reply.error(kSyntaxError);
  auto set = read_as<SortedSetRef>(context);
  if (!set) return;
  const auto score = set->score(args[2]);
  if (!score) {
    if (with_score) return context.reply.null_array();
    return context.reply.null();
  }
  const size_t rank = set->rank(object::score_order(*score), args[2]);
  if (with_score) context.reply.array(2);
  context.reply.integer(static_cast<int64_t>(reversed ? set->size() - 1 - rank : rank));
  if (with_score) context.reply.double_(*score);
}

struct Scored {
  std::string member;
  double score;
};

// Pops up to `count` members with the lowest or the highest scores.
std::vector<Scored> take_members(SortedSetRef& set, Way way, size_t count) {
  std::vector<Scored> popped;
  count = std::min(count, set.size());
  if (count == 0) return popped;
  popped.reserve(count);
  set.visit_from(way == Way::forward ? 0 : set.size() - 1, way,
                 [&](std::string_view member, double score) {
                   popped.push_back({std::string(member), score});
                   return popped.size() < count;
                 });
  if (count == set.size()) {
    set.clear();
  } else {
    for (const Scored& of : popped) set.remove(of.member);
  }
  return popped;
}

void pop_members(CommandContext& context, Way way) {
  if (context.args.size() > 3) return context.reply.error(kSyntaxError);
  const bool one = context.args.size() == 2;
  const auto count = one ? std::optional<size_t>(1) : count_argument(context, 2);
  if (!count) return;
  auto set = read_as<SortedSetRef>(context);
  if (!set) return;
  const std::vector<Scored> popped = take_members(*set, way, *count);
  if (one && !popped.empty()) {
    context.reply.array(2);
    context.reply.bulk(popped[0].member);
    return context.reply.double_(popped[0].score);
  }
  ScoredReply reply(context.reply, popped.size(), true);
  for (const auto& [member, score] : popped) reply.add(member, score);
}

// key [key …] timeout
void pop_one_sorted_set(CommandContext& context, Way way) {
  if (!timeout_argument(context, context.args.size() - 1)) return;
  for (size_t i = 0; i < context.keys.size(); ++i) {
    auto set = read_as<SortedSetRef>(context, i);
    if (!set) return;
    if (!set->exists()) continue;
    const std::vector<Scored> popped = take_members(*set, way, 1);
    context.reply.array(3);
    context.reply.bulk(context.keys[i].name);
    context.reply.bulk(popped[0].member);
    return context.reply.double_(popped[0].score);
  }
  context.reply.null_array();
}

// numkeys key [key …] MIN|MAX [COUNT count], from the argument `at` on.
void pop_first_sorted_set(CommandContext& context, size_t at) {
  const Args args = context.args;
  const auto keys = key_count_argument(context, at);
  if (!keys) return;
  const size_t where = *keys < args.size() ? at + *keys + 1 : args.size();
  const std::string_view end = where < args.size() ? args[where] : std::string_view();
  const bool lowest = same_name(end, "MIN");
  if (!lowest && !same_name(end, "MAX")) return context.reply.error(kSyntaxError);
  const auto count = take_count_argument(context, where + 1);
  if (!count) return;
  for (size_t i = 0; i < context.keys.size(); ++i) {
    auto set = read_as<SortedSetRef>(context, i);
    if (!set) return;
    if (!set->exists()) continue;
    const std::vector<Scored> popped =
        take_members(*set, lowest ? Way::forward : Way::backward, *count);
    context.reply.array(2);
    context.reply.bulk(context.keys[i].name);
    ScoredReply reply(context.reply, popped.size(), true, ScoredReply::Pairs::always);
    for (const auto& [member, score] : popped) reply.add(member, score);
    return;
  }
  context.reply.null_array();
}

void zadd_command(CommandContext& context) {
  if (const auto options = add_options(context)) add_scored_members(context, *options);
}

void zincrby_command(CommandContext& context) {
  auto options = add_options(context);  // Redis accepts the options of ZADD here, too.
  if (!options) return;
  options->increment = true;
  add_scored_members(context, *options);
}

void reply_score(ReplyWriter& reply, std::optional<double> score) {
  if (!score) return reply.null();
  reply.double_(*score);
}

void zscore_command(CommandContext& context) {
  auto set = read_as<SortedSetRef>(context);
  if (set) reply_score(context.reply, set->score(context.args[2]));
}

void zmscore_command(CommandContext& context) {
  auto set = read_as<SortedSetRef>(context);
  if (!set) return;
  context.reply.array(context.args.size() - 2);
  for (const std::string_view member : context.args.subspan(2)) {
    reply_score(context.reply, set->score(member));
  }
}

void zrank_command(CommandContext& context) { reply_rank(context, false); }
void zrevrank_command(CommandContext& context) { reply_rank(context, true); }
void zpopmin_command(CommandContext& context) { pop_members(context, Way::forward); }
void zpopmax_command(CommandContext& context) { pop_members(context, Way::backward); }
void bzpopmin_command(CommandContext& context) { pop_one_sorted_set(context, Way::forward); }
void bzpopmax_command(CommandContext& context) { pop_one_sorted_set(context, Way::backward); }
void zmpop_command(CommandContext& context) { pop_first_sorted_set(context, 1); }
void bzmpop_command(CommandContext& context) {
  if (timeout_argument(context, 1)) pop_first_sorted_set(context, 2);
}

void zrandmember_command(CommandContext& context) { reply_random(context, kSortedSetElements); }
void zscan_command(CommandContext& context) { reply_scan(context, kSortedSetElements); }

// ---- the table's entries

constexpr HistoryEntry kZaddHistory[] = {
    {"2.4.0", "One call can name several members."},
    {"3.0.2",
     "`NX` only inserts, `XX` only updates, `CH` also counts updates, and `INCR` adds to the "
     "score."},
    {"6.2.0", "`GT` only raises an existing score, and `LT` only lowers it."}};

constexpr HistoryEntry kRankHistory[] = {{"7.2.0", "`WITHSCORE` returns the score with the rank."}};

constexpr HistoryEntry kZremHistory[] = {{"2.4.0", "One call can name several members."}};

constexpr std::string_view kMpopComplexity =
    "O(K+M*log(N)) to check K keys and pop M of a sorted set's N members.";

constexpr std::string_view kPopComplexity = "O(M*log(N)) to pop M of a sorted set's N members.";

constexpr CommandSpec kSortedSetCommands[] = {
    CommandSpec("bzmpop", -5, kWrite | kBlocking | command_flag::kTimeoutFirst,
                kCountedKeysWaitedFor, &bzmpop_command,
                "timeout:double numkeys:integer key* where<MIN|MAX> COUNT=count:integer?", "7.0.0",
                kMpopComplexity, "Acts as ZMPOP, but waits while all the sorted sets are empty.",
                {.pops_first = true}),
    CommandSpec("bzpopmax", -3, kWrite | kBlocking | kFast, kKeysWaitedFor, &bzpopmax_command,
                "key* timeout:double", "5.0.0",
                "O(K+log(N)) to check K keys and pop one of N members.",
                "Pops the maximum of the first non-empty sorted set, waiting for one if necessary.",
                {.history = kTimeoutHistory, .pops_first = true}),
    CommandSpec("bzpopmin", -3, kWrite | kBlocking | kFast, kKeysWaitedFor, &bzpopmin_command,
                "key* timeout:double", "5.0.0",
                "O(K+log(N)) to check K keys and pop one of N members.",
                "Pops the minimum of the first non-empty sorted set, waiting for one if necessary.",
                {.history = kTimeoutHistory, .pops_first = true}),
    CommandSpec("zadd", -4, kWrite | kHandsOnWork | kDenyOom | kFast, kKeyUpdated, &zadd_command,
                "key condition<NX|XX>?@3.0.2 comparison<GT|LT>?@6.2.0 CH=change:pure-token?@3.0.2 "
                "INCR=increment:pure-token?@3.0.2 data(score:double member)*",
                "1.2.0", "O(M*log(N)) to write M members to a sorted set of size N.",
                "Writes members with their scores to a sorted set, under optional conditions.",
                {.history = kZaddHistory}),
    CommandSpec("zcard", 2, kReadonly | kFast | kConstantTime, kKeyExamined,
                &size_command<SortedSetRef>, "key", "1.2.0", "O(1)",
                "Reports a sorted set's cardinality."),
    CommandSpec("zincrby", 4, kWrite | kDenyOom | kFast, kKeyModified, &zincrby_command,
                "key increment:integer member", "1.2.0", "O(log(N)) for a sorted set of size N.",
                "Adds an amount to a member's score, treating a missing member's as 0."),
    CommandSpec("zmpop", -4, kWrite, kCountedKeysTaken, &zmpop_command,
                "numkeys:integer key* where<MIN|MAX> COUNT=count:integer?", "7.0.0",
                kMpopComplexity, "Pops members from either end of the first non-empty sorted set.",
                {.pops_first = true}),
    CommandSpec("zmscore", -3, kReadonly | kFast | kNamesElement, kKeyRead, &zmscore_command,
                "key member*", "6.2.0", "O(M) lookups for M given members.",
                "Looks up several members' scores, with null for each missing member."),
    CommandSpec("zpopmax", -2, kWrite | kFast, kKeyTaken, &zpopmax_command, "key count:integer?",
                "5.0.0", kPopComplexity, "Pops members of a sorted set, highest score first."),
    CommandSpec("zpopmin", -2, kWrite | kFast, kKeyTaken, &zpopmin_command, "key count:integer?",
                "5.0.0", kPopComplexity, "Pops members of a sorted set, lowest score first."),
    CommandSpec("zrandmember", -2, kReadonly, kKeyRead, &zrandmember_command,
                "key options(count:integer WITHSCORES?)?", "6.2.0",
                "O(M) lookups for a sample of M members.",
                "Samples a sorted set at random, allowing repeats if the count is negative.",
                {.tips = kNondeterministicTips}),
    CommandSpec("zrank", -3, kReadonly | kFast | kNamesElement, kKeyRead, &zrank_command,
                "key member WITHSCORE?", "2.0.0", "O(log(N))",
                "Reports a member's rank, where the lowest score has rank 0.",
                {.history = kRankHistory}),
    CommandSpec("zrem", -3, kWrite | kFast | kNamesElement, kKeyDeletedFrom,
                &remove_command<SortedSetRef>, "key member*", "1.2.0",
                "O(M*log(N)) to erase M of a sorted set's N members.",
                "Takes the given members out of a sorted set and returns how many it had.",
                {.history = kZremHistory}),
    CommandSpec("zrevrank", -3, kReadonly | kFast | kNamesElement, kKeyRead, &zrevrank_command,
                "key member WITHSCORE?", "2.0.0", "O(log(N))",
                "Reports a member's rank, where the highest score has rank 0.",
                {.history = kRankHistory}),
    CommandSpec("zscan", -3, kReadonly | kConstantTime, kKeyRead, &zscan_command,
                "key cursor:integer MATCH=pattern:pattern? COUNT=count:integer? NOSCORES?@8.0.0",
                "2.8.0", "O(1) per call at a fixed COUNT, so a full scan of N members takes O(N).",
                "Returns the next page of a sorted set's contents and a cursor to continue from.",
                {.tips = kNondeterministicTips, .on_leader = true}),
    CommandSpec("zscore", 3, kReadonly | kFast | kConstantTime | kNamesElement, kKeyRead,
                &zscore_command, "key member", "1.2.0", "O(1)",
                "Looks up one member's score, or replies with null if it is missing."),
};

}  // namespace

void AddOptions::take(Args args, Of command) {
  const auto take_one = [&](std::string_view name, bool& option) {
    const bool here = same_name(args[end], name);
    option |= here;
    return here;
  };
  while (end < args.size() &&
         (take_one("NX", absent) || take_one("XX", present) || take_one("CH", changed) ||
          (command == Of::zadd &&
           (take_one("INCR", increment) || take_one("GT", greater) || take_one("LT", less))))) {
    ++end;
  }
}

void add_members(CommandContext& context, const AddOptions& options,
                 const std::vector<std::pair<std::string_view, double>>& members) {
  auto set = open_as<SortedSetRef>(context);
  if (!set) return;
  int64_t count = 0;
  Added last;
  for (const auto& [member, score] : members) {
    last = add_member(context, *set, options, score, member);
    if (last.what == Added::What::not_a_number) {
      return context.reply.error("ERR resulting score is not a number (NaN)");
    }
    const bool counts =
        last.what == Added::What::added || (options.changed && last.what == Added::What::changed);
    count += counts ? 1 : 0;
  }
  if (!options.increment) return context.reply.integer(count);
  if (last.what == Added::What::nothing) {
    context.reply.null();
  } else {
    context.reply.double_(last.score);
  }
}

ConstList<CommandSpec> sorted_set_commands() { return kSortedSetCommands; }

}  // namespace quorate::redis
