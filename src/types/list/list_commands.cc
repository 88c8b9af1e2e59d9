// The list commands. Source: Redis 7.2 t_list.c.
//
// The handlers of blocking commands never block: as within a transaction, they reply null if there
// is no element. BlockingPop makes the client wait (session/blocking/blocking_pop.h).
#include <algorithm>
#include <fmt/format.h>
#include <limits>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "quorate/dispatch/notifications/key_events.h"
#include "quorate/engine/arguments.h"
#include "quorate/engine/read_key.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/protocol/table/spec_parts.h"
#include "quorate/types/list/list_ref.h"

#include "types/command_parts.h"
#include "types/list/list_type.h"

namespace quorate::redis {
namespace {

using End = ListRef::End;
using Way = ListRef::Way;

constexpr std::string_view kNoSuchKey = "ERR no such key";

enum class If : uint8_t { always, exists };

void push_values(CommandContext& context, End end, If condition) {
  auto list = open_as<ListRef>(context);
  if (!list) return;
  if (condition == If::exists && !list->exists()) return context.reply.integer(0);
  for (const std::string_view value : context.args.subspan(2)) list->push(end, value);
  context.reply.integer(static_cast<int64_t>(list->size()));
}

void reply_value_at(ReplyWriter& reply, const ListRef& list, size_t index) {
  std::string scratch;
  reply.bulk(list.value_at(index, scratch));
}

// Pops up to `count` values from that end, and replies with an array of them.
void reply_popped(ReplyWriter& reply, ListRef& list, End end, size_t count) {
  count = std::min(count, list.size());
  reply.array(count);
  if (count == 0) return;
  size_t left = count;
  list.visit_from(list.index_of(end), end == End::front ? Way::forward : Way::backward,
                  [&](std::string_view value) {
                    reply.bulk(value);
                    return --left > 0;
                  });
  list.remove(end == End::front ? 0 : list.size() - count, count);
}

void pop_list(CommandContext& context, End end) {
  const Args args = context.args;
  if (args.size() > 3) return reply_wrong_arity(context);
  const auto count = args.size() == 3 ? count_argument(context, 2) : std::optional<size_t>(1);
  if (!count) return;
  auto list = read_as<ListRef>(context);
  if (!list) return;
  if (args.size() == 3) {
    if (!list->exists()) return context.reply.null_array();
    return reply_popped(context.reply, *list, end, *count);
  }
  if (!list->exists()) return context.reply.null();
  const size_t index = list->index_of(end);
  reply_value_at(context.reply, *list, index);
  list->remove(index);
}

std::optional<End> end_argument(CommandContext& context, size_t index) {
  const Args args = context.args;
  if (index < args.size() && same_name(args[index], "LEFT")) return End::front;
  if (index < args.size() && same_name(args[index], "RIGHT")) return End::back;
  return refuse(context, kSyntaxError);
}

// Moves a value from the first key's list to the second key's, which may be the same list.
void move_value(CommandContext& context, End from, End to) {
  auto source = read_as<ListRef>(context, 0);
  if (!source) return;
  if (!source->exists()) return context.reply.null();
  if (!open_as<ListRef>(context, 1)) return;
  const size_t index = source->index_of(from);
  std::string scratch;
  const std::string value(source->value_at(index, scratch));
  // Pushing first keeps a list of one element from being deleted and created again.
  if (context.args[1] == context.args[2]) {
    if (from != to) {
      source->push(to, value);
      source->remove(from == End::front ? 0 : source->size() - 1);
    }
  } else {
    source->remove(index);
    if (context.is_away(1)) {
      context.then({to == End::front ? "lpush" : "rpush", std::string(context.args[2]), value});
    } else {
      open_as<ListRef>(context, 1)->push(to, value);
    }
  }
  context.reply.bulk(value);
}

// The arguments of LMOVEM and BLMOVEM.
struct MoveOptions {
  End from = End::front, to = End::front;
  size_t count = 1;
  bool is_exact = false;    // EXACTLY: nothing moves if the source has fewer values.
  bool one_by_one = false;  // OBO: each value is pushed as it is popped. BULK keeps their order.
};

// Parses the two ends, and `COUNT|EXACTLY count OBO|BULK` if there is an argument at `at`. Returns
// nothing after writing an error reply.
std::optional<MoveOptions> move_options(CommandContext& context, size_t at) {
  constexpr std::string_view kBadCount = "ERR count should be greater than 0";
  const Args args = context.args;
  const auto from = end_argument(context, 3);
  const auto to = from ? end_argument(context, 4) : std::nullopt;
  if (!to) return std::nullopt;
  MoveOptions options{.from = *from, .to = *to};
  if (at == args.size()) return options;
  options.is_exact = same_name(args[at], "EXACTLY");
  options.one_by_one = same_name(args.back(), "OBO");
  if (at + 3 != args.size() || !(options.is_exact || same_name(args[at], "COUNT")) ||
      !(options.one_by_one || same_name(args.back(), "BULK"))) {
    return refuse(context, kSyntaxError);
  }
  const auto count = integer_argument(context, at + 1, kBadCount);
  if (!count) return std::nullopt;
  if (*count <= 0) return refuse(context, kBadCount);
  options.count = static_cast<size_t>(*count);
  return options;
}

// Moves values from the first key's list to the second key's, which may be the same list. The reply
// has them in the order that they then have.
void move_values(CommandContext& context, const MoveOptions& options) {
  auto source = read_as<ListRef>(context, 0);
  if (!source) return;
  if (!source->exists() || (options.is_exact && source->size() < options.count)) {
    return context.reply.null_array();
  }
  if (!open_as<ListRef>(context, 1)) return;
  const size_t count = std::min(options.count, source->size());
  const size_t first = options.from == End::front ? 0 : source->size() - count;
  std::vector<std::string> values;
  source->visit_from(first, Way::forward, [&](std::string_view value) {
    values.emplace_back(value);
    return values.size() < count;
  });
  if (options.one_by_one && options.from == options.to) std::ranges::reverse(values);
  context.reply.array(count);
  for (const std::string& value : values) context.reply.bulk(value);

  if (options.to == End::front) std::ranges::reverse(values);  // into the order of the pushes
  if (context.args[1] == context.args[2]) {
    // Pushing first keeps the list from being deleted and created again, without its expiry.
    for (const std::string& value : values) source->push(options.to, value);
    source->remove(options.to == End::front ? first + count : first, count);
    context.events.also(options.to == End::front ? "lpush" : "rpush");
    return;
  }
  source->remove(first, count);
  if (context.is_away(1)) {
    values.insert(values.begin(),
                  {options.to == End::front ? "lpush" : "rpush", std::string(context.args[2])});
    return context.then(std::move(values));
  }
  auto destination = open_as<ListRef>(context, 1);
  for (const std::string& value : values) destination->push(options.to, value);
}

// numkeys key [key …] LEFT|RIGHT [COUNT count], from the argument `at` on.
void pop_first_list(CommandContext& context, size_t at) {
  const Args args = context.args;
  const auto keys = key_count_argument(context, at);
  if (!keys) return;
  const size_t where = *keys < args.size() ? at + *keys + 1 : args.size();
  const auto end = end_argument(context, where);
  if (!end) return;
  const auto count = take_count_argument(context, where + 1);
  if (!count) return;
  for (size_t i = 0; i < context.keys.size(); ++i) {
    auto list = read_as<ListRef>(context, i);
    if (!list) return;
    if (!list->exists()) continue;
    context.reply.array(2);
    context.reply.bulk(context.keys[i].name);
    return reply_popped(context.reply, *list, *end, *count);
  }
  context.reply.null_array();
}

// key [key …] timeout
void pop_one_list(CommandContext& context, End end) {
  if (!timeout_argument(context, context.args.size() - 1)) return;
  for (size_t i = 0; i < context.keys.size(); ++i) {
    auto list = read_as<ListRef>(context, i);
    if (!list) return;
    if (!list->exists()) continue;
    const size_t index = list->index_of(end);
    context.reply.array(2);
    context.reply.bulk(context.keys[i].name);
    reply_value_at(context.reply, *list, index);
    return list->remove(index);
  }
  context.reply.null_array();
}

// Resolves an index, which may be negative. Returns nothing if it is out of range.
std::optional<size_t> index_in(const ListRef& list, int64_t index) {
  const auto size = static_cast<int64_t>(list.size());
  if (index < 0) index += size;
  return index >= 0 && index < size ? std::optional(static_cast<size_t>(index)) : std::nullopt;
}

struct PositionOptions {
  int64_t rank = 1;
  std::optional<int64_t> count;  // Without it, the reply is only the first match.
  int64_t most = 0;              // MAXLEN: how many elements are compared; 0 means all.
};

std::optional<PositionOptions> position_options(CommandContext& context) {
  const Args args = context.args;
  PositionOptions options;
  for (size_t at = 3; at < args.size(); at += 2) {
    const bool rank = same_name(args[at], "RANK");
    const bool count = same_name(args[at], "COUNT");
    if (at + 1 == args.size() || !(rank || count || same_name(args[at], "MAXLEN"))) {
      return refuse(context, kSyntaxError);
    }
    const std::string_view negative =
        count ? "ERR COUNT can't be negative" : "ERR MAXLEN can't be negative";
    const auto value = integer_argument(context, at + 1, rank ? kNotAnInteger : negative);
    if (!value) return std::nullopt;
    if (rank && *value == 0) {
      return refuse(context,
                    "ERR RANK can't be zero: use 1 to start from the first match, 2 from the "
                    "second ... or use negative to start from the end of the list");
    }
    if (!rank && *value < 0) return refuse(context, negative);
    (rank ? options.rank : count ? options.count.emplace() : options.most) = *value;
  }
  constexpr int64_t kMost = std::numeric_limits<int64_t>::max();
  if (options.rank < -kMost) {
    return refuse(context, fmt::format("ERR value is out of range, value must between {} and {}",
                                       -kMost, kMost));
  }
  return options;
}

std::vector<size_t> positions_of(const ListRef& list, std::string_view value,
                                 const PositionOptions& options) {
  std::vector<size_t> found;
  const bool on = options.rank > 0;
  const auto wanted = static_cast<size_t>(options.count.value_or(1));
  int64_t to_skip = std::abs(options.rank) - 1, looked_at = 0;
  size_t index = list.index_of(on ? End::front : End::back);
  list.search_from(index, on ? Way::forward : Way::backward, [&](std::string_view here) {
    if (here == value && to_skip-- <= 0) found.push_back(index);
    if (on) {
      ++index;
    } else {
      --index;
    }
    const bool enough = wanted != 0 && found.size() == wanted;
    return !enough && ++looked_at != options.most;
  });
  return found;
}

void lpush_command(CommandContext& context) { push_values(context, End::front, If::always); }
void rpush_command(CommandContext& context) { push_values(context, End::back, If::always); }
void lpushx_command(CommandContext& context) { push_values(context, End::front, If::exists); }
void rpushx_command(CommandContext& context) { push_values(context, End::back, If::exists); }
void lpop_command(CommandContext& context) { pop_list(context, End::front); }
void rpop_command(CommandContext& context) { pop_list(context, End::back); }
void lmpop_command(CommandContext& context) { pop_first_list(context, 1); }
void blpop_command(CommandContext& context) { pop_one_list(context, End::front); }
void brpop_command(CommandContext& context) { pop_one_list(context, End::back); }
void rpoplpush_command(CommandContext& context) { move_value(context, End::back, End::front); }

void blmpop_command(CommandContext& context) {
  if (timeout_argument(context, 1)) pop_first_list(context, 2);
}

void lmove_command(CommandContext& context) {
  const auto from = end_argument(context, 3);
  const auto to = from ? end_argument(context, 4) : std::nullopt;
  if (to) move_value(context, *from, *to);
}

void blmove_command(CommandContext& context) {
  const auto from = end_argument(context, 3);
  const auto to = from ? end_argument(context, 4) : std::nullopt;
  if (to && timeout_argument(context, 5)) move_value(context, *from, *to);
}

void lmovem_command(CommandContext& context) {
  if (const auto options = move_options(context, 5)) move_values(context, *options);
}

void blmovem_command(CommandContext& context) {
  const auto options = move_options(context, 6);
  if (options && timeout_argument(context, 5)) move_values(context, *options);
}

void brpoplpush_command(CommandContext& context) {
  if (timeout_argument(context, 3)) move_value(context, End::back, End::front);
}

void lindex_command(CommandContext& context) {
  const auto list = read_as<ListRef>(context);
  if (!list) return;
  if (!list->exists()) return context.reply.null();
  const auto index = integer_argument(context, 2);
  if (!index) return;
  const auto at = index_in(*list, *index);
  if (at) {
    reply_value_at(context.reply, *list, *at);
  } else {
    context.reply.null();
  }
}

void lrange_command(CommandContext& context) {
  const auto first = integer_argument(context, 2);
  const auto last = first ? integer_argument(context, 3) : std::nullopt;
  if (!last) return;
  const auto list = read_as<ListRef>(context);
  if (!list) return;
  RankRange range = rank_range(*first, *last, list->size());
  context.reply.array(range.count);
  if (range.count == 0) return;
  list->visit_from(range.first, Way::forward, [&](std::string_view value) {
    context.reply.bulk(value);
    return --range.count > 0;
  });
}

void lset_command(CommandContext& context) {
  auto list = open_as<ListRef>(context);
  if (!list) return;
  if (!list->exists()) return context.reply.error(kNoSuchKey);
  const auto index = integer_argument(context, 2);
  if (!index) return;
  const auto at = index_in(*list, *index);
  if (!at) return context.reply.error("ERR index out of range");
  list->set(*at, context.args[3]);
  context.reply.ok();
}

void linsert_command(CommandContext& context) {
  const Args args = context.args;
  const bool behind = same_name(args[2], "AFTER");
  if (!behind && !same_name(args[2], "BEFORE")) return context.reply.error(kSyntaxError);
  auto list = open_as<ListRef>(context);
  if (!list) return;
  if (!list->exists()) return context.reply.integer(0);
  const std::vector<size_t> pivot = positions_of(*list, args[3], {});
  if (pivot.empty()) return context.reply.integer(-1);
  list->insert(pivot[0] + (behind ? 1 : 0), args[4]);
  context.reply.integer(static_cast<int64_t>(list->size()));
}

void lrem_command(CommandContext& context) {
  const auto count = integer_argument(context, 2);
  if (!count) return;
  auto list = open_as<ListRef>(context);
  if (!list) return;
  if (!list->exists()) return context.reply.integer(0);
  const bool from_back = *count < 0;
  const PositionOptions options{.rank = from_back ? -1 : 1,
                                .count = *count == INT64_MIN ? INT64_MAX : std::abs(*count)};
  std::vector<size_t> found = positions_of(*list, context.args[3], options);
  if (!from_back) std::ranges::reverse(found);
  // They are removed from back to front, so that the remaining indexes stay valid.
  for (const size_t index : found) list->remove(index);
  context.reply.integer(static_cast<int64_t>(found.size()));
}

void ltrim_command(CommandContext& context) {
  const auto first = integer_argument(context, 2);
  const auto last = first ? integer_argument(context, 3) : std::nullopt;
  if (!last) return;
  auto list = open_as<ListRef>(context);
  if (!list) return;
  if (list->exists()) {
    context.space.notify(context.keys[0]);  // Notifies even if no element is removed.
    const RankRange kept = rank_range(*first, *last, list->size());
    const size_t end = kept.first + kept.count;
    if (kept.count == 0) {
      list->clear();
    } else {
      list->remove(end, list->size() - end);
      list->remove(0, kept.first);
    }
  }
  context.reply.ok();
}

void lpos_command(CommandContext& context) {
  const auto options = position_options(context);
  if (!options) return;
  const auto list = read_as<ListRef>(context);
  if (!list) return;
  std::vector<size_t> found;
  if (list->exists()) found = positions_of(*list, context.args[2], *options);
  if (!options->count) {
    return found.empty() ? context.reply.null()
                         : context.reply.integer(static_cast<int64_t>(found[0]));
  }
  context.reply.array(found.size());
  for (const size_t index : found) context.reply.integer(static_cast<int64_t>(index));
}

// ---- the table's entries

constexpr HistoryEntry kPopHistory[] = {{"6.2.0", "`count` says how many to pop."}};

constexpr HistoryEntry kPushHistory[] = {{"2.4.0", "One call can push several elements."}};

constexpr HistoryEntry kPushxHistory[] = {{"4.0.0", "One call can push several elements."}};

constexpr std::string_view kPushComplexity = "O(1) B+ tree insertions per element.";

constexpr std::string_view kMoveComplexity =
    "O(M*log(N)) to move M elements between lists of length N.";

constexpr CommandSpec kListCommands[] = {
    CommandSpec(
        "blmove", 6, kWrite | kDenyOom | kBlocking | kConstantTime, kKeysMoved, &blmove_command,
        "source:key destination:key wherefrom<LEFT|RIGHT> whereto<LEFT|RIGHT> timeout:double",
        "6.2.0", "O(1)", "Acts as LMOVE, but waits while the source list is empty."),
    CommandSpec(
        "blmovem", -6, kWrite | kDenyOom | kBlocking, kKeysMoved, &blmovem_command,
        "source:key destination:key wherefrom<LEFT|RIGHT> whereto<LEFT|RIGHT> timeout:double "
        "how-many(selector<COUNT=count:integer|EXACTLY=exactly:integer> ordering<OBO|BULK>)?",
        "8.10.0", kMoveComplexity,
        "Acts as LMOVEM, but waits while the source list has too few elements."),
    CommandSpec("blmpop", -5, kWrite | kBlocking | command_flag::kTimeoutFirst,
                kCountedKeysWaitedFor, &blmpop_command,
                "timeout:double numkeys:integer key* where<LEFT|RIGHT> COUNT=count:integer?",
                "7.0.0", "O(K+M*log(N)) to check K keys and pop M of a list's N elements.",
                "Acts as LMPOP, but waits while all the lists are empty.", {.pops_first = true}),
    CommandSpec("blpop", -3, kWrite | kBlocking, kKeysWaitedFor, &blpop_command,
                "key* timeout:double", "2.0.0",
                "O(K+log(N)) to check K keys and pop from a list of length N.",
                "Pops the head of the first non-empty list, waiting for one if necessary.",
                {.history = kTimeoutHistory, .pops_first = true}),
    CommandSpec("brpop", -3, kWrite | kBlocking, kKeysWaitedFor, &brpop_command,
                "key* timeout:double", "2.0.0",
                "O(K+log(N)) to check K keys and pop from a list of length N.",
                "Pops the tail of the first non-empty list, waiting for one if necessary.",
                {.history = kTimeoutHistory, .pops_first = true}),
    CommandSpec("brpoplpush", 4, kWrite | kDenyOom | kBlocking | kConstantTime, kKeysMoved,
                &brpoplpush_command, "source:key destination:key timeout:double", "2.2.0", "O(1)",
                "Acts as RPOPLPUSH, but waits while the source list is empty.",
                {.history = kTimeoutHistory,
                 .doc_flags = doc_flag::kDeprecated,
                 .deprecated_since = "6.2.0",
                 .replaced_by = "`BLMOVE source destination RIGHT LEFT timeout`"}),
    CommandSpec("lindex", 3, kReadonly, kKeyRead, &lindex_command, "key index:integer", "1.0.0",
                "O(log(N)) at any position in a list of length N.",
                "Reads the list element at a position."),
    CommandSpec("linsert", 5, kWrite | kDenyOom, kKeyAppended, &linsert_command,
                "key where<BEFORE|AFTER> pivot element", "2.2.0",
                "O(P+log(N)) for a pivot at position P in a list of length N.",
                "Places a new element next to the first occurrence of a pivot in a list."),
    CommandSpec("llen", 2, kReadonly | kFast | kConstantTime, kKeyExamined, &size_command<ListRef>,
                "key", "1.0.0", "O(1)", "Counts a list's elements."),
    CommandSpec("lmove", 5, kWrite | kDenyOom | kConstantTime, kKeysMoved, &lmove_command,
                "source:key destination:key wherefrom<LEFT|RIGHT> whereto<LEFT|RIGHT>", "6.2.0",
                "O(1)",
                "Transfers one element from either end of a list to either end of another."),
    CommandSpec(
        "lmovem", -5, kWrite | kDenyOom, kKeysMoved, &lmovem_command,
        "source:key destination:key wherefrom<LEFT|RIGHT> whereto<LEFT|RIGHT> "
        "how-many(selector<COUNT=count:integer|EXACTLY=exactly:integer> ordering<OBO|BULK>)?",
        "8.10.0", kMoveComplexity,
        "Transfers several elements from either end of a list to either end of another."),
    CommandSpec("lmpop", -4, kWrite, kCountedKeysTaken, &lmpop_command,
                "numkeys:integer key* where<LEFT|RIGHT> COUNT=count:integer?", "7.0.0",
                "O(K+M*log(N)) to check K keys and pop M of a list's N elements.",
                "Pops elements from either end of the first non-empty list.", {.pops_first = true}),
    CommandSpec("lpop", -2, kWrite | kFast, kKeyTaken, &lpop_command, "key count:integer?@6.2.0",
                "1.0.0", "O(M*log(N)) to pop M of a list's N elements.",
                "Takes elements off the head of a list and replies with them.",
                {.history = kPopHistory}),
    CommandSpec("lpos", -3, kReadonly, kKeyRead, &lpos_command,
                "key element RANK=rank:integer? COUNT=num-matches:integer? MAXLEN=len:integer?",
                "6.0.6", "O(C) for C elements compared, which MAXLEN can limit.",
                "Searches a list for a value and reports where it occurs."),
    CommandSpec("lpush", -3, kWrite | kHandsOnWork | kDenyOom | kFast | kConstantTime, kKeyAppended,
                &lpush_command, "key element*", "1.0.0", kPushComplexity,
                "Pushes elements onto the head of a list and returns the new length.",
                {.history = kPushHistory}),
    CommandSpec("lpushx", -3, kWrite | kHandsOnWork | kDenyOom | kFast | kConstantTime,
                kKeyAppended, &lpushx_command, "key element*", "2.2.0", kPushComplexity,
                "Acts as LPUSH, but does not create a missing list.", {.history = kPushxHistory}),
    CommandSpec("lrange", 4, kReadonly, kKeyRead, &lrange_command, "key start:integer stop:integer",
                "1.0.0", "O(log(N)+M) to read M of a list's N elements.",
                "Reads the list elements between two positions."),
    CommandSpec("lrem", 4, kWrite, kKeyDeletedFrom, &lrem_command, "key count:integer element",
                "1.0.0", "O(N+M*log(N)) to find and erase M of a list's N elements.",
                "Erases occurrences of a value in a list, starting from either end."),
    CommandSpec("lset", 4, kWrite | kDenyOom, kKeyUpdated, &lset_command,
                "key index:integer element", "1.0.0",
                "O(log(N)) at any position in a list of length N.",
                "Overwrites the list element at a position."),
    CommandSpec("ltrim", 4, kWrite, kKeyDeletedFrom, &ltrim_command,
                "key start:integer stop:integer", "1.0.0",
                "O(M*log(N)) to drop M of a list's N elements.",
                "Keeps only the list elements between two positions."),
    CommandSpec("rpop", -2, kWrite | kFast, kKeyTaken, &rpop_command, "key count:integer?@6.2.0",
                "1.0.0", "O(M*log(N)) to pop M of a list's N elements.",
                "Takes elements off the tail of a list and replies with them.",
                {.history = kPopHistory}),
    CommandSpec("rpoplpush", 3, kWrite | kDenyOom | kConstantTime, kKeysMoved, &rpoplpush_command,
                "source:key destination:key", "1.2.0", "O(1)",
                "Transfers the tail of one list to the head of another.",
                {.doc_flags = doc_flag::kDeprecated,
                 .deprecated_since = "6.2.0",
                 .replaced_by = "`LMOVE source destination RIGHT LEFT`"}),
    CommandSpec("rpush", -3, kWrite | kHandsOnWork | kDenyOom | kFast | kConstantTime, kKeyAppended,
                &rpush_command, "key element*", "1.0.0", kPushComplexity,
                "Pushes elements onto the tail of a list and returns the new length.",
                {.history = kPushHistory}),
    CommandSpec("rpushx", -3, kWrite | kHandsOnWork | kDenyOom | kFast | kConstantTime,
                kKeyAppended, &rpushx_command, "key element*", "2.2.0", kPushComplexity,
                "Acts as RPUSH, but does not create a missing list.", {.history = kPushxHistory}),
};

}  // namespace

ConstList<CommandSpec> list_commands() { return kListCommands; }

}  // namespace quorate::redis
