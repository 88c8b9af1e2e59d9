// CLUSTER SLOT-STATS, which reports the number of keys in each slot that this node leads. Source:
// the documentation of Valkey 9.1, for cluster-slot-stats-enabled no.
#include <algorithm>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "quorate/engine/arguments.h"
#include "quorate/engine/ask_shards.h"
#include "quorate/engine/cluster_mode.h"
#include "quorate/engine/cluster_replies.h"
#include "quorate/engine/shard_env.h"
#include "quorate/engine/spec_forms.h"
#include "quorate/object/counter.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/protocol/table/spec_parts.h"

namespace quorate::redis {
namespace {

struct SlotCount {
  uint16_t slot = 0;
  uint64_t keys = 0;
};

struct SlotQuery {
  uint16_t first = 0, last = object::kSlots - 1;
  bool ordered = false, ascending = false;
  size_t limit = object::kSlots;
};

std::optional<uint16_t> range_slot(CommandContext& context, size_t index) {
  const auto slot = object::parse_integer(context.args[index]);
  if (slot && *slot >= 0 && *slot < object::kSlots) return static_cast<uint16_t>(*slot);
  return refuse(context, "ERR Invalid or out of range slot");
}

// SLOTSRANGE first last
std::optional<SlotQuery> range_query(CommandContext& context) {
  const auto first = range_slot(context, 3);
  const auto last = first ? range_slot(context, 4) : std::nullopt;
  if (!last) return std::nullopt;
  if (*first <= *last) return SlotQuery{.first = *first, .last = *last};
  return refuse(context, "ERR Start slot number " + std::to_string(*first) +
                             " is greater than end slot number " + std::to_string(*last));
}

// ORDERBY metric [LIMIT limit] [ASC|DESC]
std::optional<SlotQuery> order_query(CommandContext& context) {
  const Args args = context.args;
  if (!same_name(args[3], "key-count"))
    return refuse(context, "ERR Unrecognized sort metric for ORDERBY.");
  SlotQuery query{.ordered = true};
  bool has_order = false, has_limit = false;
  for (size_t at = 4; at < args.size(); ++at) {
    const bool ascending = same_name(args[at], "ASC");
    const bool is_order = ascending || same_name(args[at], "DESC");
    const bool is_limit = same_name(args[at], "LIMIT") && at + 1 < args.size();
    if (!is_order && !is_limit) return refuse(context, kSyntaxError);
    if (std::exchange(is_order ? has_order : has_limit, true)) {
      return refuse(context, "ERR Multiple filters of the same type are disallowed.");
    }
    if (is_order) {
      query.ascending = ascending;
      continue;
    }
    const auto limit = object::parse_integer(args[++at]);
    if (!limit || *limit < 1 || *limit > object::kSlots) {
      return refuse(context,
                    "ERR Limit has to lie in between 1 and 16384 (maximum number of slots).");
    }
    query.limit = static_cast<size_t>(*limit);
  }
  return query;
}

// Counts only the slots that this shard owns and this node leads.
std::vector<SlotCount> count_keys_per_slot(ShardEnv& env, uint16_t db, const SlotQuery& query) {
  std::vector<SlotCount> counted;
  const cluster::ClusterView& view = env.cluster().view();
  const storage::Table& table = env.store().table();
  for (unsigned number = query.first; number <= query.last; ++number) {
    const auto slot = static_cast<uint16_t>(number);
    const bool leads = view.alone() || view.self_leads(slot);
    if (!env.store().shape().owns(slot) || !leads) continue;
    counted.push_back({slot, table.has_database(db) ? table.counts(db, slot).live : 0});
  }
  return counted;
}

void arrange(std::vector<SlotCount>& slots, const SlotQuery& query) {
  std::ranges::sort(slots, [&](const SlotCount& one, const SlotCount& other) {
    if (!query.ordered || one.keys == other.keys) return one.slot < other.slot;
    return query.ascending ? one.keys < other.keys : one.keys > other.keys;
  });
  if (slots.size() > query.limit) slots.resize(query.limit);
}

void cluster_slot_stats_command(CommandContext& context) {
  if (!is_in_cluster_mode(context.env)) {
    return context.reply.error("ERR This instance has cluster support disabled");
  }
  const Args args = context.args;
  const bool by_range = args.size() == 5 && same_name(args[2], "SLOTSRANGE");
  if (!by_range && !same_name(args[2], "ORDERBY")) {
    return reply_wrong_subcommand(context, "CLUSTER");
  }
  const auto query = by_range ? range_query(context) : order_query(context);
  if (!query) return;
  using Counted = std::vector<SlotCount>;
  reply_from_shards<Counted>(
      context,
      [db = context.db, query = *query](ShardEnv& env) {
        return count_keys_per_slot(env, db, query);
      },
      [query = *query](ReplyWriter& reply, const std::vector<Counted>& shards) {
        Counted all;
        for (const Counted& of : shards) all.insert(all.end(), of.begin(), of.end());
        arrange(all, query);
        reply.array(all.size());
        for (const SlotCount& of : all) {
          reply.array(2);
          reply.integer(of.slot);
          reply.map(1);
          write_number(reply, "key-count", of.keys);
        }
      });
}

// ---- the table's entries

constexpr CommandSpec kSlotStatsSubcommands[] = {
    CommandSpec("slot-stats", -4, kStale | kLoading, {}, &cluster_slot_stats_command,
                "filter<SLOTSRANGE=slotsrange(start-slot:integer end-slot:integer)|ORDERBY=orderby("
                "metric:string LIMIT=limit:integer? order<ASC|DESC>?)>",
                "8.2.0", "O(N) for N slots, or O(N*log(N)) if they are sorted",
                "Reports per-slot metrics, for a range of slots or ranked by one metric.",
                {.tips = kNondeterministicTips}),
};

}  // namespace

void register_slot_stats_commands(CommandTable& table) {
  table.add_to("cluster", 0, kSlotStatsSubcommands);
}

}  // namespace quorate::redis
