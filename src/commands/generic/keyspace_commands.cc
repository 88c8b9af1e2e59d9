// Commands about all keys of a database, on all shards and nodes. SCAN is in scan_commands.cc.
// Source: Redis 7.2 db.c.
#include <algorithm>
#include <array>
#include <cstdlib>
#include <limits>
#include <memory>
#include <numeric>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "quorate/cluster/data_format.h"
#include "quorate/dispatch/listeners/key_waits.h"
#include "quorate/dispatch/listeners/tracking_feed.h"
#include "quorate/dispatch/routing/client_events.h"
#include "quorate/dispatch/routing/request_checks.h"
#include "quorate/dispatch/transactions/transaction_coordinator.h"
#include "quorate/engine/arguments.h"
#include "quorate/engine/ask_control.h"
#include "quorate/engine/ask_shards.h"
#include "quorate/engine/key_counts.h"
#include "quorate/engine/key_walk.h"
#include "quorate/engine/own_key.h"
#include "quorate/engine/shard_engine.h"
#include "quorate/engine/spec_forms.h"
#include "quorate/engine/text_changes.h"
#include "quorate/protocol/resp/error_reply.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/protocol/table/glob.h"
#include "quorate/protocol/table/spec_parts.h"
#include "quorate/storage/store/recovery/commit_records.h"

namespace quorate::redis {
namespace {

using Databases = std::vector<uint16_t>;

// A slot with at most this many keys is walked from its beginning to find a random one.
constexpr uint64_t kSmallSlotKeys = 128;
constexpr uint64_t kLargeSlotSteps = 16;

void reply_unreadable(ReplyWriter& reply, const runtime::Error& error) {
  reply.error("ERR the keys could not be read from disk: " + error.message);
}

// The part of a shard's keys that a command covers.
struct Scope {
  uint16_t db = 0;
  const object::SlotSet* slots = nullptr;  // Null means all slots.
};

// The matching keys of a shard, already encoded as replies, so that no shard has to encode the keys
// of all shards in one turn.
struct Matches {
  static constexpr size_t kChunkBytes = 64 * 1024;
  uint64_t count = 0;
  std::vector<std::string> chunks;
  runtime::Status status;

  void add(std::string_view name) {
    ++count;
    if (chunks.empty() || chunks.back().size() >= kChunkBytes) chunks.emplace_back();
    std::string& chunk = chunks.back();
    chunk += "$" + std::to_string(name.size()) + "\r\n";
    chunk += name;
    chunk += "\r\n";
  }
};

void match_keys(ShardEnv& env, const Scope& scope, const std::string& pattern,
                Continuation<Matches> finish) {
  auto matches = std::make_shared<Matches>();
  KeyWalk::start(
      env, {.db = scope.db, .slots = scope.slots},
      [matches, pattern, all = pattern == "*"](Position, std::string_view name,
                                               storage::ElementType) {
        if (all || glob_match(pattern, name)) matches->add(name);
      },
      [matches, finish = std::move(finish)](const runtime::Result<Position>& reached) mutable {
        if (!reached) matches->status = std::unexpected(reached.error());
        finish(std::move(*matches));
      });
}

void reply_keys(ReplyWriter& reply, const std::vector<Matches>& shards) {
  uint64_t count = 0;
  for (const Matches& shard : shards) {
    if (!shard.status) return reply_unreadable(reply, shard.status.error());
    count += shard.count;
  }
  reply.array(count);
  for (const Matches& shard : shards) {
    for (const std::string& chunk : shard.chunks) reply.raw(chunk);
  }
}

// A random key of one shard, and the number of keys that it was picked from.
struct Pick {
  uint64_t keys = 0;
  std::optional<std::string> name;
  runtime::Status status;
};

// Walks `steps` keys from a position and picks the last one. If it finds none, because they have
// expired, it picks the first key of the shard.
void pick_by_walk(ShardEnv& env, const Scope& scope, Position from, uint64_t steps,
                  Continuation<Pick> finish) {
  auto pick = std::make_shared<Pick>();
  pick->keys = count_keys(env.store(), scope.db, scope.slots).keys;
  KeyWalk::start(
      env, {.db = scope.db, .from = from, .keys_max = steps, .slots = scope.slots},
      [pick, left = steps](Position, std::string_view name, storage::ElementType) mutable {
        if (left == 0) return;
        --left;
        pick->name = std::string(name);
      },
      [&env, scope, from, pick,
       finish = std::move(finish)](const runtime::Result<Position>& reached) mutable {
        if (reached && !pick->name && from != 0) {
          return pick_by_walk(env, scope, 0, 1, std::move(finish));
        }
        if (!reached) pick->status = std::unexpected(reached.error());
        finish(std::move(*pick));
      });
}

// Picks a slot with a probability proportional to its number of keys. Within it, it picks the key
// by rank or, in a large slot, by hash.
void pick_anywhere(ShardEnv& env, const Scope& scope, uint64_t keys, Continuation<Pick> finish) {
  storage::ShardStore& store = env.store();
  const auto& shape = store.shape();
  runtime::Random& random = env.random();
  uint64_t rank = random.below(keys);
  for (const uint16_t slot : object::slots_of_shard(shape.shard, shape.shards)) {
    if (scope.slots != nullptr && !scope.slots->contains(slot)) continue;
    const uint64_t live = store.table().counts(scope.db, slot).live;
    if (rank >= live) {
      rank -= live;
      continue;
    }
    if (live <= kSmallSlotKeys) {
      return pick_by_walk(env, scope, slot_begin(slot), rank + 1, std::move(finish));
    }
    const Position from = position_of(slot, random.next());
    return pick_by_walk(env, scope, from, 1 + random.below(kLargeSlotSteps), std::move(finish));
  }
  finish({});
}

void pick_key(ShardEnv& env, const Scope& scope, Continuation<Pick> finish) {
  constexpr unsigned kTries = 100;
  storage::ShardStore& store = env.store();
  const uint64_t keys = count_keys(store, scope.db, scope.slots).keys;
  if (keys == 0) return finish({});
  if (store.cold_rows() != 0 || scope.slots != nullptr) {
    return pick_anywhere(env, scope, keys, std::move(finish));
  }
  for (unsigned i = 0; i < kTries; ++i) {
    object::Key key;
    const storage::Entry* entry = store.table().sample(scope.db, env.random().next(), &key);
    if (entry == nullptr || !entry->live_at(store.now_ms()) || is_own_key(entry->key())) continue;
    return finish({keys, std::string(entry->key()), {}});
  }
  pick_by_walk(env, scope, 0, 1, std::move(finish));
}

// Chooses among the shards' picks, weighted by their numbers of keys. A response to another node
// (Gather::pick) begins with the total of these.
void reply_random_key(ReplyWriter& reply, const std::vector<Pick>& picks, bool part,
                      runtime::Random& random) {
  uint64_t all = 0;
  for (const Pick& pick : picks) {
    if (!pick.status) return reply_unreadable(reply, pick.status.error());
    if (pick.name) all += pick.keys;
  }
  if (part) {
    reply.array(2);
    reply.integer(static_cast<int64_t>(all));
  }
  if (all == 0) return reply.null();
  uint64_t rank = random.below(all);
  for (const Pick& pick : picks) {
    if (!pick.name) continue;
    if (rank < pick.keys) return reply.bulk(*pick.name);
    rank -= pick.keys;
  }
}

// SYNC and ASYNC have no effect: flushed keys are always freed incrementally.
bool parse_flush(CommandContext& context) {
  const Args args = context.args;
  if (args.size() == 1) return true;
  if (args.size() == 2 && (same_name(args[1], "SYNC") || same_name(args[1], "ASYNC"))) return true;
  context.reply.error(kSyntaxError);
  return false;
}

// Returns the error with which the shard refuses a flush, or an empty text.
std::string flush_refusal(ShardEnv& env, const object::SlotSet* slots) {
  const std::string& refusal = env.store().write_refusal();
  if (slots == nullptr) return refusal.empty() ? std::string() : misconf_text(refusal);
  const runtime::Status may = env.shard_cluster()->admission().may_change(*slots);
  return may ? std::string() : error_text(may.error());
}

// Flushes a shard. `done` is called when the reply may be sent, with whether the flush was
// committed.
void flush_shard(DispatchEnv& env, const Databases& databases, const object::SlotSet* slots,
                 Continuation<bool> done) {
  const uint64_t begin = env.store().journal().end_position();
  for (const uint16_t db : databases) env.store().flusher().flush(db, slots);
  const uint64_t end = env.store().journal().end_position();
  env.key_waits().wake_all();
  if (env.key_waits().ready()) env.loop().post([&env] { env.key_waits().serve(); });
  env.scheduler().after_turn(env.loop(), [&env, begin, end, done = std::move(done)]() mutable {
    const auto* const cluster = env.shard_cluster();
    done(cluster == nullptr || !cluster->replicator().write_quorum().timed_out(begin, end));
  });
}

// As in Redis, a flush of database 0 also drops the search indexes.
void drop_indexes(ShardEnv& env, const Databases& databases, std::function<void()> done) {
  if (env.cluster().view().search_indexes()->empty() ||
      !std::ranges::contains(databases, env.databases().stored(0))) {
    return done();
  }
  const auto delete_all = [](cluster::SharedTexts texts) {
    for (auto& [name, text] : texts) text.clear();
    return texts;
  };
  change_texts_here(env, cluster::TextKind::search_index, delete_all,
                    [done = std::move(done)](const auto&) { done(); });
}

// The second phase of a flush, after every shard has confirmed that it accepts writes.
void flush_every_shard(DispatchEnv& env, Databases databases, const object::SlotSet* slots,
                       std::shared_ptr<Finish> finish) {
  env.on_every_shard_async<bool>(
      [databases = std::move(databases), slots](DispatchEnv& each, Continuation<bool> done) {
        flush_shard(each, databases, slots, std::move(done));
      },
      [&env, whole = slots == nullptr,
       finish = std::move(finish)](const std::vector<bool>& copied) {
        if (whole) env.tracking_feed().flushed();
        (*finish)([&](ReplyWriter& reply) {
          if (!std::ranges::contains(copied, false)) return reply.ok();
          reply.error("UNCERTAIN the flush did not reach its quorum and may take effect");
        });
      });
}

runtime::Async<void> flush_in_transaction(std::shared_ptr<TransactionCoordinator> transaction,
                                          Databases databases, Finish finish) {
  const std::string error = co_await transaction->flush(std::move(databases));
  finish([&](ReplyWriter& to) { to.raw(error.empty() ? reply::kOk : error); });
}

// Flushes all shards or none. They are all checked first, because a flush cannot be undone.
void flush(CommandContext& context, Databases databases) {
  if (context.slots == nullptr)
    log_flush(engine_of(context), context.spec, context.db, context.client);
  const auto transaction = context.transaction != nullptr ? *context.transaction : nullptr;
  if (context.slots == nullptr && transaction != nullptr && transaction->commits_once()) {
    return context.env.coroutines().start(
        flush_in_transaction(transaction, std::move(databases), context.defer()));
  }
  engine_of(context).on_every_shard<std::string>(
      [slots = context.slots](DispatchEnv& env) { return flush_refusal(env, slots); },
      [&env = engine_of(context), databases = std::move(databases), slots = context.slots,
       finish =
           std::make_shared<Finish>(context.defer())](const std::vector<std::string>& refusals) {
        for (const std::string& refusal : refusals) {
          if (refusal.empty()) continue;
          return (*finish)([&](ReplyWriter& reply) { reply.error(refusal); });
        }
        drop_indexes(env, databases, [&env, databases, slots, finish] {
          flush_every_shard(env, databases, slots, finish);
        });
      });
}

void dbsize_command(CommandContext& context) {
  reply_from_shards<uint64_t>(
      context,
      [db = context.db, slots = context.slots](ShardEnv& env) {
        return count_keys(env.store(), db, slots).keys;
      },
      [](ReplyWriter& reply, const std::vector<uint64_t>& keys) {
        const uint64_t all = std::accumulate(keys.begin(), keys.end(), uint64_t{0});
        reply.integer(static_cast<int64_t>(all));
      });
}

void keys_command(CommandContext& context) {
  reply_from_shards<Matches>(
      context,
      [scope = Scope{context.db, context.slots}, pattern = std::string(context.args[1])](
          ShardEnv& env, Continuation<Matches> finish) {
        match_keys(env, scope, pattern, std::move(finish));
      },
      [](ReplyWriter& reply, const std::vector<Matches>& shards) { reply_keys(reply, shards); });
}

void randomkey_command(CommandContext& context) {
  reply_from_shards<Pick>(
      context,
      [scope = Scope{context.db, context.slots}](ShardEnv& env, Continuation<Pick> finish) {
        pick_key(env, scope, std::move(finish));
      },
      [&random = context.env.random(), part = context.slots != nullptr](
          ReplyWriter& reply, const std::vector<Pick>& picks) {
        reply_random_key(reply, picks, part, random);
      });
}

void flushdb_command(CommandContext& context) {
  if (parse_flush(context)) flush(context, {context.db});
}

// The map is saved at once, but its transaction commits later. So the journal first gets the old
// map, which a start restores unless the transaction is done. What came before must not be lost
// either, because the swap publishes it.
void when_swap_can_be_undone(ShardEnv& env, std::function<void()> then) {
  storage::ChangeLog& log = env.store().log();
  if (!log.in_part() || !log.may_write(cluster::kTransactionFormat)) return then();
  env.store().commit_records().append(storage::CommitState::swap,
                                      env.databases().setting({}).value);
  env.on_every_shard_async<bool>(
      [](ShardEnv& each, Continuation<bool> done) {
        each.scheduler().when_synced([done = std::move(done)]() mutable { done(true); });
      },
      [then = std::move(then)](const auto&) { then(); });
}

void swapdb_command(CommandContext& context) {
  // A cluster still accepts SWAPDB from a load or from its master, which need not be a cluster.
  if (!context.env.availability().loading() && !context.env.role().is_replica()) {
    if (context.env.is_cluster() || context.env.clustered()) {
      return context.reply.error("ERR SWAPDB is not allowed in cluster mode");
    }
    if (context.env.is_region()) return context.reply.error(kNotWhileLinked);
  }
  std::array<uint16_t, 2> shown{};
  bool in_range = true;
  const auto databases = static_cast<int64_t>(context.env.settings().databases);
  for (size_t i = 0; i < shown.size(); ++i) {
    const auto index = object::parse_integer(context.args[i + 1]);
    if (!index || std::abs(*index) > std::numeric_limits<int32_t>::max()) {
      return context.reply.error(i == 0 ? "ERR invalid first DB index"
                                        : "ERR invalid second DB index");
    }
    in_range = in_range && *index >= 0 && *index < databases;
    shown[i] = static_cast<uint16_t>(*index);
  }
  if (!in_range) return context.reply.error("ERR DB index is out of range");
  if (shown[0] == shown[1]) return context.reply.ok();
  const auto swap = [shown](const cluster::MemberList& members) {
    auto map = cluster::DatabaseMap::of(members);
    map.swap(shown[0], shown[1]);
    return std::vector{map.setting(members)};
  };
  when_swap_can_be_undone(
      context.env, [&env = context.env, swap, finish = std::make_shared<Finish>(context.defer())] {
        change_settings(env, swap, [finish](const auto& status) {
          (*finish)([&](ReplyWriter& reply) { reply_status(reply, status); });
        });
      });
}

void flushall_command(CommandContext& context) {
  if (!parse_flush(context)) return;
  Databases all(context.env.store().shape().databases);
  std::iota(all.begin(), all.end(), uint16_t{0});
  flush(context, std::move(all));
}

// ---- the table's entries

constexpr std::string_view kKeysTips[] = {
    "request_policy:all_shards",
    "nondeterministic_output_order",
};

constexpr std::string_view kRandomkeyTips[] = {
    "request_policy:all_shards",
    "response_policy:special",
    "nondeterministic_output",
};

constexpr HistoryEntry kFlushallHistory[] = {
    {"4.0.0", "`ASYNC` is accepted."},
    {"6.2.0", "`SYNC` is accepted."},
};

constexpr CommandSpec kKeyspaceGenericCommands[] = {
    CommandSpec("keys", 2, kReadonly, {}, &keys_command, "pattern:pattern", "1.0.0",
                "O(N) for a database of N keys",
                "Searches the whole database for keys by glob pattern.",
                {.categories = acl_category::kKeyspace | acl_category::kDangerous,
                 .tips = kKeysTips,
                 .gather = Gather::elements}),
    CommandSpec("randomkey", 1, kReadonly | kTouchesArbitraryKeys | kConstantTime, {},
                &randomkey_command, "", "1.0.0", "O(1)", "Picks one existing key at random.",
                {.tips = kRandomkeyTips, .gather = Gather::pick}),
};

constexpr CommandSpec kKeyspaceServerCommands[] = {
    CommandSpec("dbsize", 1, kReadonly | kFast | kConstantTime, {}, &dbsize_command, "", "1.0.0",
                "O(1)", "Counts the keys of the selected database.",
                {.categories = acl_category::kKeyspace,
                 .tips = kSumOfAllShardsTips,
                 .gather = Gather::sum}),
    CommandSpec("flushall", -1, kWrite | command_flag::kUsesAllDatabases, {}, &flushall_command,
                "flush-type<ASYNC@4.0.0|SYNC@6.2.0>?", "1.0.0", "O(N) for N stored keys",
                "Empties every database.",
                {.categories = acl_category::kKeyspace | acl_category::kDangerous,
                 .tips = kAllShardsSucceedTips,
                 .history = kFlushallHistory,
                 .gather = Gather::ok}),
    CommandSpec("flushdb", -1, kWrite, {}, &flushdb_command, "flush-type<ASYNC@4.0.0|SYNC@6.2.0>?",
                "1.0.0", "O(N) for a database of N keys", "Empties the selected database.",
                {.categories = acl_category::kKeyspace | acl_category::kDangerous,
                 .tips = kAllShardsSucceedTips,
                 .history = kFlushallHistory,
                 .gather = Gather::ok}),
    CommandSpec("swapdb", 3, kWrite | kFast, {}, &swapdb_command, "index1:integer index2:integer",
                "4.0.0", "O(N) for N clients that watch or wait for keys of either database",
                "Exchanges the contents of two databases on a lone node.",
                {.categories = acl_category::kKeyspace | acl_category::kDangerous}),
};

}  // namespace

void register_keyspace_commands(CommandTable& table) {
  table.add(command_group::kGeneric, acl_category::kKeyspace, kKeyspaceGenericCommands);
  table.add(command_group::kServer, 0, kKeyspaceServerCommands);
}

}  // namespace quorate::redis
