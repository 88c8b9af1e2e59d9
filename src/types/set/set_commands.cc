// The set commands. Source: Redis 7.2 t_set.c.
#include <algorithm>
#include <boost/unordered/unordered_flat_set.hpp>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/engine/arguments.h"
#include "quorate/engine/read_key.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/protocol/table/spec_parts.h"
#include "quorate/types/set/set_ref.h"

#include "types/command_parts.h"
#include "types/named_elements.h"
#include "types/set/set_type.h"

namespace quorate::redis {
namespace {

using Members = std::vector<std::string_view>;  // Views into the sets.

// Opens the sets of the keys from the i-th on. Returns nothing after writing an error reply if a
// key has another type.
std::optional<std::vector<SetRef>> read_sets(CommandContext& context, size_t i) {
  std::vector<SetRef> sets;
  sets.reserve(context.keys.size() - i);
  for (; i < context.keys.size(); ++i) {
    const auto set = read_as<SetRef>(context, i);
    if (!set) return std::nullopt;
    sets.push_back(*set);
  }
  return sets;
}

// Calls visit(member) for each until it returns false.
template <class Visit>
void visit_members(const SetRef& set, Visit&& visit) {
  set.visit([&](std::string_view member, std::string_view, uint64_t) { return visit(member); });
}

Members intersection(std::vector<SetRef>& sets, size_t limit) {
  Members common;
  const SetRef& smallest = *std::ranges::min_element(sets, {}, &SetRef::size);
  visit_members(smallest, [&](std::string_view member) {
    const auto has = [&](SetRef& set) { return &set == &smallest || set.has(member); };
    if (std::ranges::all_of(sets, has)) common.push_back(member);
    return common.size() < limit;
  });
  return common;
}

Members set_union(std::vector<SetRef>& sets, size_t limit) {
  boost::unordered_flat_set<std::string_view> all;
  for (const SetRef& set : sets) {
    if (all.size() == limit) break;
    visit_members(set, [&](std::string_view member) {
      all.insert(member);
      return all.size() < limit;
    });
  }
  return {all.begin(), all.end()};
}

Members difference(std::vector<SetRef>& sets, size_t limit) {
  Members left;
  visit_members(sets[0], [&](std::string_view member) {
    const auto has = [&](SetRef& set) { return &set != sets.data() && set.has(member); };
    if (std::ranges::none_of(sets, has)) left.push_back(member);
    return left.size() < limit;
  });
  return left;
}

void reply_members(ReplyWriter& reply, const Members& members) {
  reply.set(members.size());
  for (const std::string_view member : members) reply.bulk(member);
}

using CombineSets = Members (&)(std::vector<SetRef>& sets, size_t limit);

void reply_combined(CommandContext& context, CombineSets combine) {
  if (auto sets = read_sets(context, 0)) reply_members(context.reply, combine(*sets, SIZE_MAX));
}

// Combines the sets of the other keys, and stores the result in the first key.
void store_combined(CommandContext& context, CombineSets combine) {
  auto sets = read_sets(context, 1);
  if (!sets) return;
  const Members members = combine(*sets, SIZE_MAX);
  // The target may be a source.
  const std::vector<std::string> copies(members.begin(), members.end());
  coordinator::KeyRef key = context.open(0);
  if (key.exists) context.space.remove(key);
  SetRef stored(context.space, key);
  for (const std::string& member : copies) stored.add(member);
  context.reply.integer(static_cast<int64_t>(copies.size()));
}

enum class Approx : uint8_t { refused, accepted };

// numkeys key [key …] [APPROX] [LIMIT limit]. The count is exact even with APPROX.
void count_combined(CommandContext& context, CombineSets combine, Approx approx = Approx::refused) {
  const auto keys = key_count_argument(context, 1);
  if (!keys) return;
  const Args args = context.args;
  if (*keys > args.size() - 2) {
    return context.reply.error("ERR Number of keys can't be greater than number of args");
  }
  int64_t limit = 0;
  for (size_t at = 2 + *keys; at < args.size(); ++at) {
    if (approx == Approx::accepted && same_name(args[at], "APPROX")) continue;
    if (!same_name(args[at], "LIMIT") || at + 1 == args.size()) {
      return context.reply.error(kSyntaxError);
    }
    const auto given = integer_argument(context, ++at, "ERR LIMIT can't be negative");
    if (!given) return;
    if (*given < 0) return context.reply.error("ERR LIMIT can't be negative");
    limit = *given;
  }
  auto sets = read_sets(context, 0);
  if (!sets) return;
  const size_t most = limit == 0 ? SIZE_MAX : static_cast<size_t>(limit);
  context.reply.integer(static_cast<int64_t>(combine(*sets, most).size()));
}

void sadd_command(CommandContext& context) {
  auto set = open_as<SetRef>(context);
  if (!set) return;
  int64_t fresh = 0;
  for (const std::string_view member : context.args.subspan(2)) fresh += set->add(member) ? 1 : 0;
  context.reply.integer(fresh);
}

void sismember_command(CommandContext& context) {
  if (auto set = read_as<SetRef>(context)) {
    context.reply.integer(set->has(context.args[2]) ? 1 : 0);
  }
}

void smismember_command(CommandContext& context) {
  auto set = read_as<SetRef>(context);
  if (!set) return;
  context.reply.array(context.args.size() - 2);
  for (const std::string_view member : context.args.subspan(2)) {
    context.reply.integer(set->has(member) ? 1 : 0);
  }
}

void smembers_command(CommandContext& context) {
  const auto set = read_as<SetRef>(context);
  if (!set) return;
  context.reply.set(set->size());
  visit_members(*set, [&](std::string_view member) {
    context.reply.bulk(member);
    return true;
  });
}

void smove_command(CommandContext& context) {
  const std::string_view member = context.args[3];
  auto from = open_as<SetRef>(context, 0);
  if (!from) return;
  if (!from->exists()) return context.reply.integer(0);
  auto to = open_as<SetRef>(context, 1);
  if (!to) return;
  const bool moves = from->has(member);
  if (moves && context.args[1] != context.args[2]) {
    from->remove(member);
    if (context.is_away(1)) {
      context.then({"sadd", std::string(context.args[2]), std::string(member)});
    } else {
      to->add(member);
    }
  }
  context.reply.integer(moves ? 1 : 0);
}

void spop_command(CommandContext& context) {
  const Args args = context.args;
  if (args.size() > 3) return context.reply.error(kSyntaxError);
  const bool one = args.size() == 2;
  const auto count = one ? std::optional<size_t>(1) : count_argument(context, 2);
  if (!count) return;
  auto set = read_as<SetRef>(context);
  if (!set) return;
  std::vector<NamedValue> popped;
  if (set->exists() && *count > 0) popped = random_elements(context, *set, *count);
  if (!popped.empty() && popped.size() == set->size()) {
    set->clear();
  } else {
    for (const NamedValue& member : popped) set->remove(member.name);
  }
  if (one) {
    if (popped.empty()) return context.reply.null();
    return context.reply.bulk(popped[0].name);
  }
  context.reply.set(popped.size());
  for (const NamedValue& member : popped) context.reply.bulk(member.name);
}

void srandmember_command(CommandContext& context) { reply_random(context, kSetElements); }
void sscan_command(CommandContext& context) { reply_scan(context, kSetElements); }

void sinter_command(CommandContext& context) { reply_combined(context, intersection); }
void sunion_command(CommandContext& context) { reply_combined(context, set_union); }
void sdiff_command(CommandContext& context) { reply_combined(context, difference); }
void sinterstore_command(CommandContext& context) { store_combined(context, intersection); }
void sunionstore_command(CommandContext& context) { store_combined(context, set_union); }
void sdiffstore_command(CommandContext& context) { store_combined(context, difference); }
void sintercard_command(CommandContext& context) { count_combined(context, intersection); }
void sdiffcard_command(CommandContext& context) { count_combined(context, difference); }

void sunioncard_command(CommandContext& context) {
  count_combined(context, set_union, Approx::accepted);
}

// ---- the table's entries

constexpr KeySpec kStoredFromKeys[] = {
    {.flags = key_flag::kOw | key_flag::kUpdate},
    {.flags = key_flag::kRo | key_flag::kAccess, .index = 2, .last_key = -1}};

// Redis says that SINTERSTORE also reads its destination.
constexpr KeySpec kSinterstoreKeys[] = {
    {.flags = key_flag::kRw | key_flag::kUpdate},
    {.flags = key_flag::kRo | key_flag::kAccess, .index = 2, .last_key = -1}};

constexpr HistoryEntry kMembersHistory[] = {{"2.4.0", "One call can name several members."}};

constexpr HistoryEntry kSpopHistory[] = {{"3.2.0", "`count` says how many to pop."}};

constexpr HistoryEntry kSrandmemberHistory[] = {{"2.6.0", "`count` sets the size of the sample."}};

constexpr std::string_view kIntersectionComplexity =
    "O(S*K) lookups for K sets, the smallest of which has S members.";

constexpr CommandSpec kSetCommands[] = {
    CommandSpec(
        "sadd", -3, kWrite | kHandsOnWork | kDenyOom | kFast | kConstantTime | kNamesElement,
        kKeyAppended, &sadd_command, "key member*", "1.0.0", "O(1) B+ tree insertions per member.",
        "Inserts members into a set and returns how many were new.", {.history = kMembersHistory}),
    CommandSpec("scard", 2, kReadonly | kFast | kConstantTime, kKeyExamined, &size_command<SetRef>,
                "key", "1.0.0", "O(1)", "Reports a set's cardinality."),
    CommandSpec("sdiff", -2, kReadonly, kKeysRead, &sdiff_command, "key*", "1.0.0",
                "O(F*K) lookups for K sets, the first of which has F members.",
                "Lists the members of the first set that are in none of the others.",
                {.tips = kNondeterministicOrderTips}),
    CommandSpec("sdiffcard", -3, kReadonly, kCountedKeysRead, &sdiffcard_command,
                "numkeys:integer key* LIMIT=limit:integer?", "8.10.0",
                "O(F*K) lookups for K sets, the first of which has F members.",
                "Counts the members that only the first set has, up to an optional limit."),
    CommandSpec("sdiffstore", -3, kWrite | kDenyOom, kStoredFromKeys, &sdiffstore_command,
                "destination:key key*", "1.0.0",
                "O(F*K) lookups for K sets, the first of which has F members.",
                "Overwrites a key with the members that only the first set has."),
    CommandSpec("sinter", -2, kReadonly, kKeysRead, &sinter_command, "key*", "1.0.0",
                kIntersectionComplexity, "Lists the members that all given sets have in common.",
                {.tips = kNondeterministicOrderTips}),
    CommandSpec("sintercard", -3, kReadonly, kCountedKeysRead, &sintercard_command,
                "numkeys:integer key* LIMIT=limit:integer?", "7.0.0", kIntersectionComplexity,
                "Counts the members common to all given sets, up to an optional limit."),
    CommandSpec("sinterstore", -3, kWrite | kDenyOom, kSinterstoreKeys, &sinterstore_command,
                "destination:key key*", "1.0.0", kIntersectionComplexity,
                "Overwrites a key with the members common to all given sets."),
    CommandSpec("sismember", 3, kReadonly | kFast | kConstantTime | kNamesElement, kKeyExamined,
                &sismember_command, "key member", "1.0.0", "O(1)", "Tests a set for one member."),
    CommandSpec("smembers", 2, kReadonly, kKeyRead, &smembers_command, "key", "1.0.0",
                "O(N) for a set of N members.", "Lists a whole set, in no particular order.",
                {.tips = kNondeterministicOrderTips}),
    CommandSpec("smismember", -3, kReadonly | kFast | kNamesElement, kKeyRead, &smismember_command,
                "key member*", "6.2.0", "O(M) lookups for M given members.",
                "Tests a set for each of several members."),
    CommandSpec("smove", 4, kWrite | kFast | kConstantTime, kKeysMoved, &smove_command,
                "source:key destination:key member", "1.0.0", "O(1)",
                "Takes a member out of the source set and adds it to the destination."),
    CommandSpec("spop", -2, kWrite | kFast, kKeyTaken, &spop_command, "key count:integer?@3.2.0",
                "1.0.0", "O(M) B+ tree operations for M popped members.",
                "Takes randomly chosen members out of a set and replies with them.",
                {.tips = kNondeterministicTips, .history = kSpopHistory}),
    CommandSpec("srandmember", -2, kReadonly, kKeyRead, &srandmember_command,
                "key count:integer?@2.6.0", "1.0.0", "O(M) lookups for a sample of M members.",
                "Samples a set at random, allowing repeats if the count is negative.",
                {.tips = kNondeterministicTips, .history = kSrandmemberHistory}),
    CommandSpec("srem", -3, kWrite | kFast | kNamesElement, kKeyDeletedFrom,
                &remove_command<SetRef>, "key member*", "1.0.0",
                "O(M) B+ tree deletions for M given members.",
                "Takes the given members out of a set and returns how many it had.",
                {.history = kMembersHistory}),
    CommandSpec("sscan", -3, kReadonly | kConstantTime, kKeyRead, &sscan_command,
                "key cursor:integer MATCH=pattern:pattern? COUNT=count:integer?", "2.8.0",
                "O(1) per call at a fixed COUNT, so a full scan of N members takes O(N).",
                "Returns the next page of a set's members and a cursor to continue from.",
                {.tips = kNondeterministicTips, .on_leader = true}),
    CommandSpec("sunion", -2, kReadonly, kKeysRead, &sunion_command, "key*", "1.0.0",
                "O(T) for T members in all sets together.",
                "Lists every member that occurs in at least one of the given sets.",
                {.tips = kNondeterministicOrderTips}),
    CommandSpec("sunioncard", -3, kReadonly, kCountedKeysRead, &sunioncard_command,
                "numkeys:integer key* APPROX? LIMIT=limit:integer?", "8.10.0",
                "O(N) for N members in all given sets.",
                "Counts the members that are in any of the given sets, up to an optional limit."),
    CommandSpec("sunionstore", -3, kWrite | kDenyOom, kStoredFromKeys, &sunionstore_command,
                "destination:key key*", "1.0.0", "O(T) for T members in all sets together.",
                "Overwrites a key with every member that occurs in any of the given sets."),
};

}  // namespace

ConstList<CommandSpec> set_commands() { return kSetCommands; }

}  // namespace quorate::redis
