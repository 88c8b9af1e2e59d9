// The union, intersection and difference of sorted sets. The members of plain sets take part with
// the score 1. Source: Redis 7.2 t_zset.c.
#include <algorithm>
#include <boost/unordered/unordered_flat_map.hpp>
#include <cmath>
#include <numeric>
#include <optional>
#include <span>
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

using coordinator::CollectionRef;
using storage::ElementType;
using ScoredMembers = std::vector<std::pair<std::string_view, double>>;  // Views into the sets.

enum class Combination : uint8_t { united, common, different };
enum class Aggregate : uint8_t { sum, min, max, count };
constexpr std::string_view kAggregateNames[] = {"SUM", "MIN", "MAX", "COUNT"};

struct AlgebraOptions {
  size_t keys = 0;
  std::vector<double> weights;
  Aggregate aggregate = Aggregate::sum;
  bool with_scores = false;
  size_t limit = SIZE_MAX;
};

class ScoredSource {
 public:
  ScoredSource(CommandContext& context, const coordinator::KeyRef& key, ElementType type,
               double weight, Aggregate aggregate)
      : set_(context.space, key, type),
        scored_(type == ElementType::sorted_set && aggregate != Aggregate::count),
        weight_(weight) {}

  size_t size() const { return set_.size(); }
  // The result is NaN for an infinite score with the weight 0.
  std::optional<double> score(std::string_view member) {
    std::string scratch;
    const auto value = set_.get(member, scratch);
    if (!value) return std::nullopt;
    return weighted(*value);
  }
  // Calls visit(member, score) for each until it returns false.
  template <class Visit>
  void visit(Visit&& visit) const {
    set_.visit([&](std::string_view member, std::string_view value, uint64_t) {
      const double score = weighted(value);
      return visit(member, std::isnan(score) ? 0 : score);
    });
  }

 private:
  double weighted(std::string_view value) const {
    return (scored_ ? object::score_of(value) : 1) * weight_;
  }

  CollectionRef set_;
  bool scored_;
  double weight_;
};

double aggregated(Aggregate how, double a, double b) {
  if (how == Aggregate::min) return std::min(a, b);
  if (how == Aggregate::max) return std::max(a, b);
  const double sum = a + b;
  return std::isnan(sum) ? 0 : sum;  // +inf plus -inf counts as 0.
}

// Parses WEIGHTS or AGGREGATE at `at`, and advances `at`. Returns false for any other argument, and
// nothing after writing an error reply.
std::optional<bool> parse_score_option(CommandContext& context, AlgebraOptions& options,
                                       size_t& at) {
  const Args args = context.args;
  if (same_name(args[at], "WEIGHTS") && args.size() - at > options.keys) {
    for (size_t i = 0; i < options.keys; ++i) {
      const auto weight = score_argument(context, ++at, "ERR weight value is not a float");
      if (!weight) return std::nullopt;
      options.weights[i] = *weight;
    }
    return true;
  }
  if (!same_name(args[at], "AGGREGATE") || at + 1 == args.size()) return false;
  const auto aggregate = keyword_among<Aggregate>(args[++at], kAggregateNames);
  if (aggregate) options.aggregate = *aggregate;
  return aggregate.has_value();
}

// Whether the keys from the i-th on are sets or sorted sets. If not, it writes an error reply.
bool are_sets(CommandContext& context, size_t i) {
  for (; i < context.keys.size(); ++i) {
    const coordinator::KeyRef key = context.open(i);
    const bool plain = key.exists && key.type() == ElementType::set;
    if (!plain && !is_of(context, key, ElementType::sorted_set)) return false;
  }
  return true;
}

enum class Result : uint8_t { replied, stored, counted };
// Parses the number of keys at `at`, and the options after the keys. Returns nothing after writing
// an error reply.
std::optional<AlgebraOptions> algebra_options(CommandContext& context, size_t at, Combination how,
                                              Result result) {
  const Args args = context.args;
  const auto keys = integer_argument(context, at);
  if (!keys) return std::nullopt;
  AlgebraOptions options;
  if (*keys < 1) {
    return refuse(context, "ERR at least 1 input key is needed for '" +
                               std::string(context.spec.full_name) + "' command");
  }
  bool known = static_cast<uint64_t>(*keys) < args.size() - at;
  options.keys = known ? static_cast<size_t>(*keys) : 0;
  options.weights.assign(options.keys, 1);
  if (known && !are_sets(context, at - 1)) return std::nullopt;
  for (at += options.keys + 1; known && at < args.size(); ++at) {
    if (result == Result::counted) {
      known = same_name(args[at], "LIMIT") && at + 1 < args.size();
      if (!known) break;
      constexpr std::string_view kNegative = "ERR LIMIT can't be negative";
      const auto limit = integer_argument(context, ++at, kNegative);
      if (!limit) return std::nullopt;
      if (*limit < 0) return refuse(context, kNegative);
      options.limit = *limit == 0 ? SIZE_MAX : static_cast<size_t>(*limit);
    } else if (result == Result::replied && same_name(args[at], "WITHSCORES")) {
      options.with_scores = true;
    } else {
      const auto taken = how == Combination::different ? std::optional(false)
                                                       : parse_score_option(context, options, at);
      if (!taken) return std::nullopt;
      known = *taken;
    }
  }
  if (known) return options;
  return refuse(context, kSyntaxError);
}

// Opens the keys from the i-th on. REQUIRES: are_sets().
std::vector<ScoredSource> read_sources(CommandContext& context, const AlgebraOptions& options,
                                       size_t i) {
  std::vector<ScoredSource> sources;
  sources.reserve(options.keys);
  for (const double weight : options.weights) {
    const coordinator::KeyRef key = read_key(context, i++);
    const bool plain = key.exists && key.type() == ElementType::set;
    sources.emplace_back(context, key, plain ? ElementType::set : ElementType::sorted_set, weight,
                         options.aggregate);
  }
  return sources;
}

ScoredMembers united(const std::vector<ScoredSource>& sources, Aggregate aggregate) {
  boost::unordered_flat_map<std::string_view, double> scores;
  for (const ScoredSource& source : sources) {
    source.visit([&](std::string_view member, double score) {
      const auto [at, fresh] = scores.try_emplace(member, score);
      if (!fresh) at->second = aggregated(aggregate, at->second, score);
      return true;
    });
  }
  return {scores.begin(), scores.end()};
}

ScoredMembers common(std::vector<ScoredSource>& sources, Aggregate aggregate, size_t limit) {
  ScoredMembers members;
  // The order in which the scores are aggregated matters for infinite ones.
  std::vector<ScoredSource*> by_size(sources.size());
  std::iota(by_size.begin(), by_size.end(), sources.data());
  std::ranges::stable_sort(by_size, {}, &ScoredSource::size);
  by_size.front()->visit([&](std::string_view member, double all) {
    for (ScoredSource* const source : std::span(by_size).subspan(1)) {
      const auto score = source->score(member);
      if (!score) return true;
      all = aggregated(aggregate, all, *score);
    }
    members.emplace_back(member, all);
    return members.size() < limit;
  });
  return members;
}

ScoredMembers different(std::vector<ScoredSource>& sources) {
  ScoredMembers members;
  sources[0].visit([&](std::string_view member, double score) {
    const auto has = [&](ScoredSource& of) { return &of != sources.data() && of.score(member); };
    if (std::ranges::none_of(sources, has)) members.emplace_back(member, score);
    return true;
  });
  return members;
}

ScoredMembers combine_scored(std::vector<ScoredSource>& sources, Combination how,
                             const AlgebraOptions& options) {
  if (how == Combination::united) return united(sources, options.aggregate);
  if (how == Combination::different) return different(sources);
  return common(sources, options.aggregate, options.limit);
}

void reply_algebra(CommandContext& context, Combination how) {
  const auto options = algebra_options(context, 1, how, Result::replied);
  if (!options) return;
  auto sources = read_sources(context, *options, 0);
  ScoredMembers members = combine_scored(sources, how, *options);
  std::ranges::sort(members, [](const auto& a, const auto& b) {
    return a.second == b.second ? a.first < b.first : a.second < b.second;
  });
  ScoredReply reply(context.reply, members.size(), options->with_scores);
  for (const auto& [member, score] : members) reply.add(member, score);
}

void store_algebra(CommandContext& context, Combination how) {
  const auto options = algebra_options(context, 2, how, Result::stored);
  if (!options) return;
  auto sources = read_sources(context, *options, 1);
  const ScoredMembers members = combine_scored(sources, how, *options);
  store_sorted_set(context, {members.begin(), members.end()});
}

void zunion_command(CommandContext& context) { reply_algebra(context, Combination::united); }
void zinter_command(CommandContext& context) { reply_algebra(context, Combination::common); }
void zdiff_command(CommandContext& context) { reply_algebra(context, Combination::different); }
void zunionstore_command(CommandContext& context) { store_algebra(context, Combination::united); }
void zinterstore_command(CommandContext& context) { store_algebra(context, Combination::common); }
void zdiffstore_command(CommandContext& context) { store_algebra(context, Combination::different); }

void zintercard_command(CommandContext& context) {
  const auto options = algebra_options(context, 1, Combination::common, Result::counted);
  if (!options) return;
  auto sources = read_sources(context, *options, 0);
  const size_t members = common(sources, Aggregate::sum, options->limit).size();
  context.reply.integer(static_cast<int64_t>(members));
}

// ---- the table's entries

constexpr KeySpec kStoredFromCountedKeys[] = {
    {.flags = key_flag::kOw | key_flag::kUpdate},
    {.flags = key_flag::kRo | key_flag::kAccess, .index = 2, .find = KeySpec::Find::keynum}};

constexpr std::string_view kDifferenceComplexity =
    "O(F*K+R*log(R)) for K inputs, F members in the first and R in the result.";

constexpr std::string_view kSortedIntersectionComplexity =
    "O(S*K+R*log(R)) for K inputs, S members in the smallest and R in the result.";

constexpr CommandSpec kSortedSetAlgebraCommands[] = {
    CommandSpec("zdiff", -3, kReadonly, kCountedKeysRead, &zdiff_command,
                "numkeys:integer key* WITHSCORES?", "6.2.0", kDifferenceComplexity,
                "Lists by score the members of the first sorted set that no other input has."),
    CommandSpec("zdiffstore", -4, kWrite | kDenyOom, kStoredFromCountedKeys, &zdiffstore_command,
                "destination:key numkeys:integer key*", "6.2.0", kDifferenceComplexity,
                "Overwrites a key with the members that only the first sorted set has."),
    CommandSpec("zinter", -3, kReadonly, kCountedKeysRead, &zinter_command,
                "numkeys:integer key* WEIGHTS=weight:integer?* "
                "AGGREGATE=aggregate<SUM|MIN|MAX|COUNT@8.8.0>? "
                "WITHSCORES?",
                "6.2.0", kSortedIntersectionComplexity,
                "Lists the members common to all given sorted sets, aggregating their scores."),
    CommandSpec("zintercard", -3, kReadonly, kCountedKeysRead, &zintercard_command,
                "numkeys:integer key* LIMIT=limit:integer?", "7.0.0",
                "O(S*K) lookups for K inputs, the smallest of which has S members.",
                "Counts the members common to all given sorted sets, up to an optional limit."),
    CommandSpec("zinterstore", -4, kWrite | kDenyOom, kStoredFromCountedKeys, &zinterstore_command,
                "destination:key numkeys:integer key* WEIGHTS=weight:integer?* "
                "AGGREGATE=aggregate<SUM|MIN|MAX|COUNT@8.8.0>?",
                "2.0.0", kSortedIntersectionComplexity,
                "Overwrites a key with the members and scores that ZINTER would return."),
    CommandSpec(
        "zunion", -3, kReadonly, kCountedKeysRead, &zunion_command,
        "numkeys:integer key* WEIGHTS=weight:integer?* "
        "AGGREGATE=aggregate<SUM|MIN|MAX|COUNT@8.8.0>? "
        "WITHSCORES?",
        "6.2.0", "O(T+R*log(R)) for T members in all inputs together and R in the result.",
        "Lists the members found in any of the given sorted sets, aggregating their scores."),
    CommandSpec("zunionstore", -4, kWrite | kDenyOom, kStoredFromCountedKeys, &zunionstore_command,
                "destination:key numkeys:integer key* WEIGHTS=weight:integer?* "
                "AGGREGATE=aggregate<SUM|MIN|MAX|COUNT@8.8.0>?",
                "2.0.0", "O(T+R*log(R)) for T members in all inputs together and R in the result.",
                "Overwrites a key with the members and scores that ZUNION would return."),
};

}  // namespace

void store_sorted_set(CommandContext& context,
                      const std::vector<std::pair<std::string, double>>& members, size_t i) {
  coordinator::KeyRef key = context.open(i);
  if (key.exists) context.space.remove(key);
  SortedSetRef stored(context.space, key);
  for (const auto& [member, score] : members) stored.set(member, score);
  context.reply.integer(static_cast<int64_t>(members.size()));
}

ConstList<CommandSpec> sorted_set_algebra_commands() { return kSortedSetAlgebraCommands; }

}  // namespace quorate::redis
