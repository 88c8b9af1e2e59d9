// XINFO. Source: Redis 7.2 t_stream.c.
#include <algorithm>
#include <array>
#include <optional>
#include <span>
#include <string>
#include <unordered_map>
#include <utility>
#include <vector>

#include "quorate/engine/arguments.h"
#include "quorate/engine/read_key.h"
#include "quorate/engine/shard_env.h"
#include "quorate/engine/spec_forms.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/protocol/table/spec_parts.h"
#include "quorate/session/internal/propagated_command.h"
#include "quorate/types/stream/stream_ref.h"

#include "types/stream/stream_lag.h"
#include "types/stream/stream_options.h"
#include "types/stream/stream_producers.h"
#include "types/stream/stream_type.h"

namespace quorate::redis {
namespace {

using Way = StreamRef::Way;

constexpr uint64_t kEntriesShown = 10;

constexpr std::array<std::string_view, 6> kInfoHelp{
    "CONSUMERS <key> <groupname>",
    "    Reports each consumer's pending count and idle time.",
    "GROUPS <key>",
    "    Reports each group's position, lag and pending count.",
    "STREAM <key> [FULL [COUNT <count>]",
    "    Reports the length and metadata, and with FULL the contents.",
};

std::optional<StreamRef> existing_stream(CommandContext& context) {
  auto stream = read_as<StreamRef>(context);
  if (!stream || stream->exists()) return stream;
  return refuse(context, "ERR no such key");
}

// Writes an entry of a map, with null for a number that is unknown.
void reply_known(ReplyWriter& reply, std::string_view name, uint64_t number) {
  reply.bulk(name);
  if (number == StreamGroupState::kUnknown) return reply.null();
  reply.integer(static_cast<int64_t>(number));
}

// Returns how many entries the group has yet to deliver, or StreamGroupState::kUnknown.
uint64_t lag_of(const StreamRef& stream, const StreamHead& head, std::string_view name,
                const StreamGroupState& group) {
  // The counts say nothing about entries that a merge has inserted behind the group's position.
  const size_t late = stream.count_unread(name, group.last_delivered);
  if (late != 0) {
    const auto next = group.last_delivered.next();
    return late + (next ? stream.length() - stream.rank(*next) : 0);
  }
  const bool counted = group.entries_read != StreamGroupState::kUnknown &&
                       !has_removed_since(stream, head, group.last_delivered);
  const auto first = stream.first_id();
  if (!first) return 0;
  if (group.last_delivered < *first && head.max_deleted_id < *first) return stream.length();
  const uint64_t read =
      counted ? group.entries_read : entries_up_to(stream, head, group.last_delivered);
  return read == StreamGroupState::kUnknown ? read : head.entries_added - read;
}

void reply_edge(ReplyWriter& reply, const StreamRef& stream, Way way) {
  if (stream.length() == 0) return reply.null();
  stream.visit_entries({}, StreamId::last(), way, [&](StreamId id, std::string_view fields) {
    reply_entry(reply, id, fields);
    return false;
  });
}

void reply_head(ReplyWriter& reply, const StreamRef& stream, const StreamHead& head) {
  write_number(reply, "length", stream.length());
  write_number(reply, "radix-tree-keys", (stream.length() + 99) / 100);
  write_number(reply, "radix-tree-nodes", (stream.length() + 99) / 100 + 1);
  write_text(reply, "last-generated-id", stream_id_text(head.last_id));
  write_text(reply, "max-deleted-entry-id", stream_id_text(head.max_deleted_id));
  write_number(reply, "entries-added", head.entries_added);
  write_text(reply, "recorded-first-entry-id",
             stream_id_text(stream.first_id().value_or(StreamId{})));
}

void reply_producers(ReplyWriter& reply, StreamProducers producers) {
  const StreamProducers::Stats stats = producers.stats();
  write_number(reply, "idmp-duration", producers.limits().duration_s);
  write_number(reply, "idmp-maxsize", producers.limits().records_max);
  write_number(reply, "pids-tracked", stats.producers);
  write_number(reply, "iids-tracked", stats.records);
  write_number(reply, "iids-added", stats.added);
  write_number(reply, "iids-duplicates", stats.duplicates);
}

std::vector<std::pair<std::string, StreamGroupState>> groups_of(const StreamRef& stream) {
  std::vector<std::pair<std::string, StreamGroupState>> groups;
  stream.visit_groups([&](const std::string& name, const StreamGroupState& state) {
    groups.emplace_back(name, state);
  });
  return groups;
}

using Deliveries = std::vector<std::pair<StreamId, StreamDelivery>>;

Deliveries deliveries_of(const StreamRef& stream, std::string_view group) {
  Deliveries deliveries;
  stream.visit_deliveries(group, {}, StreamId::last(),
                          [&](StreamId id, const StreamDelivery& delivery) {
                            deliveries.emplace_back(id, delivery);
                            return true;
                          });
  return deliveries;
}

void reply_deliveries(ReplyWriter& reply, const Deliveries& deliveries, uint64_t count,
                      bool with_consumer) {
  const size_t shown = std::min<uint64_t>(deliveries.size(), count);
  reply.array(shown);
  for (const auto& [id, delivery] : std::span(deliveries).first(shown)) {
    reply.array(with_consumer ? 4 : 3);
    reply.bulk(stream_id_text(id));
    if (with_consumer) reply.bulk(delivery.consumer);
    reply.integer(static_cast<int64_t>(delivery.shown_ms()));
    reply.integer(static_cast<int64_t>(delivery.deliveries));
  }
}

void reply_whole_group(ReplyWriter& reply, const StreamRef& stream, const StreamHead& head,
                       const std::string& name, const StreamGroupState& state, uint64_t count) {
  const Deliveries all = deliveries_of(stream, name);
  std::unordered_map<std::string_view, Deliveries> by_consumer;
  int64_t released = 0;
  for (const auto& [id, delivery] : all) {
    if (delivery.is_released()) {
      ++released;
    } else {
      by_consumer[delivery.consumer].emplace_back(id, delivery);
    }
  }
  reply.map(8);
  write_text(reply, "name", name);
  write_text(reply, "last-delivered-id", stream_id_text(state.last_delivered));
  reply_known(reply, "entries-read", state.entries_read);
  reply_known(reply, "lag", lag_of(stream, head, name, state));
  write_number(reply, "pel-count", all.size());
  write_number(reply, "nacked-count", released);
  reply.bulk("pending");
  reply_deliveries(reply, all, count, true);
  reply.bulk("consumers");
  const auto consumers = stream.consumers(name);
  reply.array(consumers.size());
  for (const auto& [consumer, seen] : consumers) {
    const Deliveries& own = by_consumer[consumer];
    reply.map(5);
    write_text(reply, "name", consumer);
    write_number(reply, "seen-time", seen.seen_ms);
    write_number(reply, "active-time",
                 seen.active_ms == 0 ? -1 : static_cast<int64_t>(seen.active_ms));
    write_number(reply, "pel-count", own.size());
    reply.bulk("pending");
    reply_deliveries(reply, own, count, false);
  }
}

void reply_entries_and_groups(ReplyWriter& reply, const StreamRef& stream, const StreamHead& head,
                              uint64_t count) {
  reply.bulk("entries");
  uint64_t left = std::min<uint64_t>(stream.length(), count);
  reply.array(left);
  if (left > 0) {
    stream.visit_entries({}, StreamId::last(), Way::forward,
                         [&](StreamId id, std::string_view fields) {
                           reply_entry(reply, id, fields);
                           return --left > 0;
                         });
  }
  reply.bulk("groups");
  const auto groups = groups_of(stream);
  reply.array(groups.size());
  for (const auto& [name, state] : groups) {
    reply_whole_group(reply, stream, head, name, state, count);
  }
}

void reply_producers_patches(CommandContext& context) {
  auto stream = existing_stream(context);
  if (!stream) return;
  const std::vector<std::string> patches = StreamProducers::patches_of(*stream);
  write_text_array(context.reply, patches);
}

void xinfo_stream_command(CommandContext& context) {
  const Args args = context.args;
  if (args.size() == 4 && args[3] == kIdmpPatchOption) return reply_producers_patches(context);
  uint64_t count = kEntriesShown;
  const bool whole = args.size() > 3;
  if (whole && !same_name(args[3], "FULL")) return reply_wrong_arity(context);
  if (args.size() > 4) {
    if (args.size() != 6 || !same_name(args[4], "COUNT")) {
      return reply_wrong_subcommand(context, "XINFO");
    }
    const auto given = integer_argument(context, 5);
    if (!given) return;
    if (*given == 0) count = UINT64_MAX;
    if (*given > 0) count = static_cast<uint64_t>(*given);
  }
  auto stream = existing_stream(context);
  if (!stream) return;
  const StreamHead head = stream->head();
  context.reply.map(whole ? 15 : 16);
  reply_head(context.reply, *stream, head);
  reply_producers(context.reply, {*stream, context.env.settings()});
  if (whole) return reply_entries_and_groups(context.reply, *stream, head, count);
  write_number(context.reply, "groups", groups_of(*stream).size());
  context.reply.bulk("first-entry");
  reply_edge(context.reply, *stream, Way::forward);
  context.reply.bulk("last-entry");
  reply_edge(context.reply, *stream, Way::backward);
}

void xinfo_groups_command(CommandContext& context) {
  auto stream = existing_stream(context);
  if (!stream) return;
  const StreamHead head = stream->head();
  const auto groups = groups_of(*stream);
  context.reply.array(groups.size());
  for (const auto& [name, state] : groups) {
    context.reply.map(6);
    write_text(context.reply, "name", name);
    write_number(context.reply, "consumers", stream->consumers(name).size());
    write_number(context.reply, "pending", stream->count_deliveries(name));
    write_text(context.reply, "last-delivered-id", stream_id_text(state.last_delivered));
    reply_known(context.reply, "entries-read", state.entries_read);
    reply_known(context.reply, "lag", lag_of(*stream, head, name, state));
  }
}

void xinfo_consumers_command(CommandContext& context) {
  auto stream = existing_stream(context);
  if (!stream) return;
  const std::string_view group = context.args[3];
  if (!stream->group(group)) {
    return context.reply.error("NOGROUP No such consumer group '" + std::string(group) +
                               "' for key name '" + std::string(context.args[2]) + "'");
  }
  const auto consumers = stream->consumers(group);
  std::unordered_map<std::string, int64_t> pending;
  stream->visit_deliveries(group, {}, StreamId::last(),
                           [&](StreamId, const StreamDelivery& delivery) {
                             if (!delivery.is_released()) ++pending[delivery.consumer];
                             return true;
                           });
  const uint64_t now_ms = context.now_ms();
  const auto since = [now_ms](uint64_t ms) {
    return static_cast<int64_t>(now_ms - std::min(now_ms, ms));
  };
  context.reply.array(consumers.size());
  for (const auto& [name, state] : consumers) {
    context.reply.map(4);
    write_text(context.reply, "name", name);
    write_number(context.reply, "pending", pending[name]);
    write_number(context.reply, "idle", since(state.seen_ms));
    write_number(context.reply, "inactive", state.active_ms == 0 ? -1 : since(state.active_ms));
  }
}

// ---- the table's entries

constexpr KeySpec kSecondRead[] = {{.flags = key_flag::kRo | key_flag::kAccess, .index = 2}};

constexpr HistoryEntry kConsumersHistory[] = {
    {"7.2.0", "`inactive` reports the time since a consumer last received an entry."}};

constexpr HistoryEntry kGroupsHistory[] = {
    {"7.0.0", "Each group reports its progress as `entries-read` and `lag`."}};

constexpr HistoryEntry kStreamInfoHistory[] = {
    {"6.0.0", "`FULL` includes entries, groups and consumers."},
    {"7.0.0",
     "Groups report `lag` and `entries-read`; the stream reports `entries-added`, "
     "`recorded-first-entry-id` and `max-deleted-entry-id`."},
    {"7.2.0",
     "`seen-time` is a consumer's last attempt to read, and `active-time` its last success."}};

constexpr CommandSpec kInfoSubcommands[] = {
    CommandSpec("consumers", 4, kReadonly | kConstantTime, kSecondRead, &xinfo_consumers_command,
                "key group", "5.0.0", "O(1)",
                "Reports the pending count and idle time of each consumer of a group.",
                {.tips = kNondeterministicTips, .history = kConsumersHistory}),
    CommandSpec("groups", 3, kReadonly | kConstantTime, kSecondRead, &xinfo_groups_command, "key",
                "5.0.0", "O(1)",
                "Reports the position, lag and pending count of each group of a stream.",
                {.history = kGroupsHistory}),
    CommandSpec("help", 2, kLoading | kStale | kConstantTime, {}, &help_command<kInfoHelp>, "",
                "5.0.0", "O(1)", "Lists the XINFO subcommands and their arguments."),
    CommandSpec("stream", -3, kReadonly | kConstantTime, kSecondRead, &xinfo_stream_command,
                "key full-block(FULL COUNT=count:integer?)?", "5.0.0", "O(1)",
                "Reports a stream's length and metadata, and with FULL its contents.",
                {.history = kStreamInfoHistory}),
};

constexpr CommandSpec kStreamInfoCommands[] = {
    CommandSpec("xinfo", -2, 0, {}, nullptr, "", "5.0.0", "Varies by subcommand.",
                "Inspects streams, their groups and their consumers.",
                {.subcommands = kInfoSubcommands}),
};

}  // namespace

ConstList<CommandSpec> stream_info_commands() { return kStreamInfoCommands; }

}  // namespace quorate::redis
