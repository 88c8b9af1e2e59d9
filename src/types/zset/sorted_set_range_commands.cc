// The commands on ranges of a sorted set. Source: Redis 7.2 t_zset.c.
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
#include "types/zset/sorted_set_range.h"
#include "types/zset/sorted_set_type.h"

namespace quorate::redis {
namespace {

using Way = SortedSetRef::Way;
using By = SortedSetRange::By;

// What a command's name implies. ZRANGE and ZRANGESTORE use options instead.
struct RangeForm {
  std::optional<By> by;
  bool reversed = false;
  bool stores = false;  // The first argument is the destination key.
};

struct RangeOptions {
  By by = By::rank;
  bool reversed = false, with_scores = false;
  std::optional<std::pair<int64_t, int64_t>> limit;  // offset and count
};

// Returns nothing after writing an error reply.
std::optional<RangeOptions> range_options(CommandContext& context, const RangeForm& form,
                                          size_t at) {
  const Args args = context.args;
  RangeOptions options{.by = form.by.value_or(By::rank), .reversed = form.reversed, .limit = {}};
  const auto may_choose = [&] { return !form.by && options.by == By::rank; };
  for (; at < args.size(); ++at) {
    if (!form.stores && same_name(args[at], "WITHSCORES")) {
      options.with_scores = true;
    } else if (same_name(args[at], "LIMIT") && at + 2 < args.size()) {
      const auto offset = integer_argument(context, at + 1);
      const auto count = offset ? integer_argument(context, at + 2) : std::nullopt;
      if (!count) return std::nullopt;
      options.limit = {*offset, *count};
      at += 2;
    } else if (!form.by && !options.reversed && same_name(args[at], "REV")) {
      options.reversed = true;
    } else if (may_choose() && same_name(args[at], "BYSCORE")) {
      options.by = By::score;
    } else if (may_choose() && same_name(args[at], "BYLEX")) {
      options.by = By::member;
    } else {
      return refuse(context, kSyntaxError);
    }
  }
  if (options.limit && options.limit->second != -1 && options.by == By::rank) {
    return refuse(
        context,
        "ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX");
  }
  if (options.with_scores && options.by == By::member) {
    return refuse(context, "ERR syntax error, WITHSCORES not supported in combination with BYLEX");
  }
  return options;
}

// Applies LIMIT to a range, counting the offset in the direction of the traversal.
RankRange limited(RankRange range, const RangeOptions& options) {
  if (!options.limit || options.by == By::rank) return range;
  const auto [offset, most] = *options.limit;
  if (offset < 0 || static_cast<size_t>(offset) >= range.count) return {};
  const auto skipped = static_cast<size_t>(offset);
  const size_t left = range.count - skipped;
  const size_t count = most < 0 ? left : std::min(left, static_cast<size_t>(most));
  const size_t first = options.reversed ? range.first + left - count : range.first + skipped;
  return {first, count};
}

template <class Visit>
void visit_range(const SortedSetRef& set, RankRange range, bool reversed, Visit&& visit) {
  if (range.count == 0) return;
  const size_t from = reversed ? range.first + range.count - 1 : range.first;
  set.visit_from(from, reversed ? Way::backward : Way::forward,
                 [&](std::string_view member, double score) {
                   visit(member, score);
                   return --range.count > 0;
                 });
}

void store_range(CommandContext& context, const SortedSetRef& source, RankRange range,
                 bool reversed) {
  std::vector<std::pair<std::string, double>> members;
  visit_range(source, range, reversed,
              [&](std::string_view member, double score) { members.emplace_back(member, score); });
  store_sorted_set(context, members);
}

void range_command(CommandContext& context, const RangeForm& form) {
  const size_t first = form.stores ? 3 : 2;
  const auto options = range_options(context, form, first + 2);
  if (!options) return;
  const bool swapped = options->reversed && options->by != By::rank;
  const auto wanted = SortedSetRange::parse(context, options->by, swapped ? first + 1 : first,
                                            swapped ? first : first + 1, options->reversed);
  if (!wanted) return;
  const auto set = read_as<SortedSetRef>(context, form.stores ? 1 : 0);
  if (!set) return;
  const RankRange range = limited(wanted->in(*set), *options);
  if (form.stores) return store_range(context, *set, range, options->reversed);
  ScoredReply reply(context.reply, range.count, options->with_scores);
  visit_range(*set, range, options->reversed,
              [&](std::string_view member, double score) { reply.add(member, score); });
}

void count_range(CommandContext& context, By by) {
  const auto wanted = SortedSetRange::parse(context, by, 2, 3);
  if (!wanted) return;
  if (const auto set = read_as<SortedSetRef>(context)) {
    context.reply.integer(static_cast<int64_t>(wanted->in(*set).count));
  }
}

void remove_range(CommandContext& context, By by) {
  const auto wanted = SortedSetRange::parse(context, by, 2, 3);
  if (!wanted) return;
  auto set = open_as<SortedSetRef>(context);
  if (!set) return;
  const RankRange range = wanted->in(*set);
  if (range.count > 0 && range.count == set->size()) {
    set->clear();
  } else if (range.count > 0) {
    set->remove_run(range.first, range.count);
  }
  context.reply.integer(static_cast<int64_t>(range.count));
}

void zrange_command(CommandContext& context) { range_command(context, {}); }
void zrangestore_command(CommandContext& context) {
  range_command(context, {.by = {}, .stores = true});
}
void zrevrange_command(CommandContext& context) {
  range_command(context, {.by = By::rank, .reversed = true});
}
void zrangebyscore_command(CommandContext& context) { range_command(context, {.by = By::score}); }
void zrevrangebyscore_command(CommandContext& context) {
  range_command(context, {.by = By::score, .reversed = true});
}
void zrangebylex_command(CommandContext& context) { range_command(context, {.by = By::member}); }
void zrevrangebylex_command(CommandContext& context) {
  range_command(context, {.by = By::member, .reversed = true});
}

void zcount_command(CommandContext& context) { count_range(context, By::score); }
void zlexcount_command(CommandContext& context) { count_range(context, By::member); }
void zremrangebyrank_command(CommandContext& context) { remove_range(context, By::rank); }
void zremrangebyscore_command(CommandContext& context) { remove_range(context, By::score); }
void zremrangebylex_command(CommandContext& context) { remove_range(context, By::member); }

// ---- the table's entries

constexpr HistoryEntry kZrangeHistory[] = {{"6.2.0",
                                            "`BYSCORE` and `BYLEX` choose the kind of bounds, "
                                            "`REV` reverses the order, and `LIMIT` paginates."}};

constexpr HistoryEntry kZrangebyscoreHistory[] = {
    {"2.0.0", "`WITHSCORES` returns each member's score with it."}};

constexpr HistoryEntry kZrevrangebyscoreHistory[] = {
    {"2.1.6", "A `(` before a score excludes that bound."}};

constexpr std::string_view kRangeComplexity = "O(log(N)+M) to read M of a sorted set's N members.";

constexpr std::string_view kRemovalComplexity =
    "O(M*log(N)) to erase M of a sorted set's N members.";

constexpr CommandSpec kSortedSetRangeCommands[] = {
    CommandSpec("zcount", 4, kReadonly | kFast, kKeyRead, &zcount_command,
                "key min:double max:double", "2.0.0",
                "O(log(N)) for a sorted set of size N, however wide the range is.",
                "Counts the members whose scores lie between two bounds."),
    CommandSpec("zlexcount", 4, kReadonly | kFast, kKeyRead, &zlexcount_command, "key min max",
                "2.8.9", "O(log(N)) lookups by rank for a sorted set of size N.",
                "Counts the members that sort between two strings, assuming equal scores."),
    CommandSpec("zrange", -4, kReadonly, kKeyRead, &zrange_command,
                "key start stop sortby<BYSCORE|BYLEX>?@6.2.0 REV?@6.2.0 LIMIT=limit(offset:integer "
                "count:integer)?@6.2.0 WITHSCORES?",
                "1.2.0", "O(log(N)+M) to read M of a sorted set's N members.",
                "Reads a slice of a sorted set, selected by rank, score or lexicographic order.",
                {.history = kZrangeHistory}),
    CommandSpec("zrangebylex", -4, kReadonly, kKeyRead, &zrangebylex_command,
                "key min max LIMIT=limit(offset:integer count:integer)?", "2.8.9", kRangeComplexity,
                "Reads the members that sort between two strings, assuming equal scores.",
                {.doc_flags = doc_flag::kDeprecated,
                 .deprecated_since = "6.2.0",
                 .replaced_by = "`ZRANGE key min max BYLEX`"}),
    CommandSpec(
        "zrangebyscore", -4, kReadonly, kKeyRead, &zrangebyscore_command,
        "key min:double max:double WITHSCORES?@2.0.0 LIMIT=limit(offset:integer count:integer)?",
        "1.0.5", kRangeComplexity,
        "Reads the members whose scores lie between two bounds, lowest first.",
        {.history = kZrangebyscoreHistory,
         .doc_flags = doc_flag::kDeprecated,
         .deprecated_since = "6.2.0",
         .replaced_by = "`ZRANGE key min max BYSCORE`"}),
    CommandSpec("zrangestore", -5, kWrite | kDenyOom, kStoredFromKey, &zrangestore_command,
                "dst:key src:key min max sortby<BYSCORE|BYLEX>? REV? LIMIT=limit(offset:integer "
                "count:integer)?",
                "6.2.0", "O(log(N)+M*log(M)) to copy M of a sorted set's N members.",
                "Overwrites a key with the slice that ZRANGE would select."),
    CommandSpec("zremrangebylex", 4, kWrite, kKeyDeletedFrom, &zremrangebylex_command,
                "key min max", "2.8.9", kRemovalComplexity,
                "Erases the members that sort between two strings, assuming equal scores."),
    CommandSpec("zremrangebyrank", 4, kWrite, kKeyDeletedFrom, &zremrangebyrank_command,
                "key start:integer stop:integer", "2.0.0", kRemovalComplexity,
                "Erases the members between two ranks of a sorted set."),
    CommandSpec("zremrangebyscore", 4, kWrite, kKeyDeletedFrom, &zremrangebyscore_command,
                "key min:double max:double", "1.2.0", kRemovalComplexity,
                "Erases the members whose scores lie between two bounds."),
    CommandSpec("zrevrange", -4, kReadonly, kKeyRead, &zrevrange_command,
                "key start:integer stop:integer WITHSCORES?", "1.2.0",
                "O(log(N)+M) to read M of a sorted set's N members.",
                "Reads the members between two ranks, counted from the highest score.",
                {.doc_flags = doc_flag::kDeprecated,
                 .deprecated_since = "6.2.0",
                 .replaced_by = "`ZRANGE key start stop REV`"}),
    CommandSpec("zrevrangebylex", -4, kReadonly, kKeyRead, &zrevrangebylex_command,
                "key max min LIMIT=limit(offset:integer count:integer)?", "2.8.9", kRangeComplexity,
                "Acts as ZRANGEBYLEX, but reads from the upper bound down.",
                {.doc_flags = doc_flag::kDeprecated,
                 .deprecated_since = "6.2.0",
                 .replaced_by = "`ZRANGE key max min BYLEX REV`"}),
    CommandSpec("zrevrangebyscore", -4, kReadonly, kKeyRead, &zrevrangebyscore_command,
                "key max:double min:double WITHSCORES? LIMIT=limit(offset:integer count:integer)?",
                "2.2.0", kRangeComplexity,
                "Reads the members whose scores lie between two bounds, highest first.",
                {.history = kZrevrangebyscoreHistory,
                 .doc_flags = doc_flag::kDeprecated,
                 .deprecated_since = "6.2.0",
                 .replaced_by = "`ZRANGE key max min BYSCORE REV`"}),
};

}  // namespace

ConstList<CommandSpec> sorted_set_range_commands() { return kSortedSetRangeCommands; }

}  // namespace quorate::redis
