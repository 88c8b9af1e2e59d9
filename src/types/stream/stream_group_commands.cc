// Consumer groups of streams. Source: Redis 7.2 t_stream.c.
#include <algorithm>
#include <array>
#include <fmt/format.h>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "quorate/dispatch/listeners/key_waits.h"
#include "quorate/engine/arguments.h"
#include "quorate/engine/read_key.h"
#include "quorate/engine/shard_env.h"
#include "quorate/engine/spec_forms.h"
#include "quorate/engine/stream_read.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/protocol/table/spec_parts.h"
#include "quorate/types/stream/stream_ref.h"

#include "types/stream/group_read_reply.h"
#include "types/stream/stream_group.h"
#include "types/stream/stream_lag.h"
#include "types/stream/stream_options.h"
#include "types/stream/stream_type.h"

namespace quorate::redis {
namespace {

constexpr std::array<std::string_view, 14> kGroupHelp{
    "CREATE <key> <groupname> <id|$> [option]",
    "    Adds a group that reads the entries after <id>, or with $ only future ones.",
    "    * MKSTREAM",
    "      Accepts a missing key, which becomes a stream without entries.",
    "    * ENTRIESREAD entries_read",
    "      Says how many entries count as already read when lag is computed.",
    "CREATECONSUMER <key> <groupname> <consumer>",
    "    Registers <consumer> with the group before its first read.",
    "DELCONSUMER <key> <groupname> <consumer>",
    "    Drops <consumer> and its pending entries.",
    "DESTROY <key> <groupname>",
    "    Drops the group together with its consumers and pending entries.",
    "SETID <key> <groupname> <id|$> [ENTRIESREAD entries_read]",
    "    Moves the position from which the group reads new entries.",
};

// Opens the stream of an XGROUP command. Returns nothing after writing an error reply if the stream
// is missing or, with `must_exist`, its group.
std::optional<StreamRef> group_argument(CommandContext& context, bool must_exist) {
  auto stream = open_as<StreamRef>(context);
  if (!stream) return std::nullopt;
  if (!stream->exists()) {
    return refuse(
        context,
        "ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to "
        "use the MKSTREAM option to create an empty stream automatically.");
  }
  if (must_exist && !stream->group(context.args[3])) {
    return refuse(context, "NOGROUP No such consumer group '" + std::string(context.args[3]) +
                               "' for key name '" + std::string(context.args[2]) + "'");
  }
  return stream;
}

struct GroupOptions {
  bool makes_stream = false;
  uint64_t entries_read = StreamGroupState::kUnknown;

  uint64_t entries_read_of(StreamRef& stream) const {
    if (entries_read == StreamGroupState::kUnknown) return entries_read;
    return std::min(entries_read, stream.head().entries_added);
  }
};

std::optional<GroupOptions> group_options(CommandContext& context, bool creates) {
  const Args args = context.args;
  GroupOptions options;
  for (size_t at = 5; at < args.size(); ++at) {
    if (creates && same_name(args[at], "MKSTREAM")) {
      options.makes_stream = true;
    } else if (same_name(args[at], "ENTRIESREAD") && at + 1 < args.size()) {
      const auto read = integer_argument(context, ++at);
      if (!read) return std::nullopt;
      if (*read < -1) return refuse(context, "ERR value for ENTRIESREAD must be positive or -1");
      options.entries_read = static_cast<uint64_t>(*read);
    } else {
      return refuse(context, kSyntaxError);
    }
  }
  return options;
}

// Parses the id after which a group continues to read. "$" is the stream's last id.
std::optional<StreamId> group_begin(CommandContext& context, StreamRef& stream) {
  if (context.args[4] == "$") return stream.head().last_id;
  if (context.args[4] == "-") return StreamId{};
  if (context.args[4] == "+") return StreamId::last();
  return stream_id_argument(context, 4);
}

// ---- XREADGROUP

struct GroupRead {
  StreamRef& stream;
  const StreamReadOptions& options;
  uint64_t now_ms;
  GroupReadReply& out;
  uint64_t count;  // how many entries COUNT and MAXCOUNT allow this stream

  // With CLAIM an entry also has its idle time and the number of its earlier deliveries.
  void write(StreamId id, std::string_view fields, const StreamDelivery* before = nullptr) const {
    ReplyWriter& reply = out.entries();
    reply_entry(reply, id, fields, options.claim_idle_ms ? 2 : 0);
    if (!options.claim_idle_ms) return;
    reply.integer(static_cast<int64_t>(before == nullptr ? 0 : before->idle_ms(now_ms)));
    reply.integer(static_cast<int64_t>(before == nullptr ? 0 : before->deliveries));
  }
};

struct ClaimedEntries {
  size_t count = 0;
  uint64_t next_in_ms = UINT64_MAX;  // when another pending entry will be idle for long enough
};

// Delivers the pending entries that have been idle for the longest time.
ClaimedEntries deliver_idle(const GroupRead& read, uint64_t idle_min_ms) {
  StreamRef& stream = read.stream;
  const std::string_view group = read.options.group;
  ClaimedEntries claimed;
  std::set<std::pair<uint64_t, StreamId>> oldest;
  stream.visit_deliveries(group, {}, StreamId::last(), [&](StreamId id, const StreamDelivery& of) {
    if (!of.is_idle_for(idle_min_ms, read.now_ms)) {
      claimed.next_in_ms = std::min(claimed.next_in_ms, idle_min_ms - of.idle_ms(read.now_ms));
    } else if (oldest.size() < read.count || of.delivered_ms < oldest.rbegin()->first) {
      if (stream.contains(id)) oldest.emplace(of.delivered_ms, id);
      if (oldest.size() > read.count) oldest.erase(std::prev(oldest.end()));
    }
    return true;
  });
  std::string scratch;
  for (const auto& [delivered_ms, id] : oldest) {
    if (!read.out.has_room()) break;
    ++claimed.count;
    StreamDelivery delivery = *stream.delivery(group, id);
    read.write(id, *stream.fields(id, scratch), &delivery);
    delivery.delivered_ms = read.now_ms;
    delivery.consumer = read.options.consumer;
    delivery.count_delivery();
    stream.set_delivery(group, id, delivery);
  }
  return claimed;
}

// Delivers up to `count` entries that no consumer of the group has received. Returns their number.
size_t deliver_new(const GroupRead& read, size_t count) {
  StreamRef& stream = read.stream;
  const std::string_view group = read.options.group;
  StreamGroupState state = *stream.group(group);
  const StreamHead head = stream.head();
  std::vector<StreamId> ids;
  const bool has_marks = !head.added_by_node.empty();
  const auto wants_more = [&] { return ids.size() < count && read.out.has_room(); };
  std::string scratch;
  while (has_marks && wants_more()) {
    const std::vector<StreamId> unread = stream.take_unread(group, state.last_delivered, 1);
    if (unread.empty()) break;
    ids.push_back(unread[0]);
    read.write(unread[0], *stream.fields(unread[0], scratch));
  }
  if (const auto next = state.last_delivered.next(); next && wants_more()) {
    stream.visit_entries(*next, StreamId::last(), StreamRef::Way::forward,
                         [&](StreamId id, std::string_view fields) {
                           read.write(id, fields);
                           ids.push_back(id);
                           return wants_more();
                         });
  }
  if (ids.empty()) return 0;
  if (has_marks) stream.take_unread(group, ids.back());
  const StreamId first = *stream.first_id();
  for (const StreamId id : ids) {
    // Entries that were trimmed or deleted before they were read are missing from the count.
    const bool counted =
        state.entries_read != StreamGroupState::kUnknown && state.last_delivered >= first;
    if (counted && !has_removed_since(stream, head, std::min(id, state.last_delivered))) {
      ++state.entries_read;
    } else if (id < state.last_delivered) {
      state.entries_read = StreamGroupState::kUnknown;
    } else if (head.entries_added > 0) {
      state.entries_read = entries_up_to(stream, head, id);
    }
    state.last_delivered = std::max(state.last_delivered, id);
  }
  stream.advance_group(group, state);
  for (const StreamId id : ids) {
    if (read.options.acknowledged) break;
    stream.set_delivery(group, id, {read.now_ms, 1, std::string(read.options.consumer)});
  }
  return ids.size();
}

// Delivers the consumer's pending entries again.
size_t deliver_again(const GroupRead& read, StreamId after) {
  StreamRef& stream = read.stream;
  const std::string_view group = read.options.group;
  std::vector<std::pair<StreamId, StreamDelivery>> own;
  if (const auto next = after.next()) {
    stream.visit_deliveries(group, *next, StreamId::last(),
                            [&](StreamId id, const StreamDelivery& delivery) {
                              if (!delivery.is_owned_by(read.options.consumer)) return true;
                              own.emplace_back(id, delivery);
                              return own.size() < read.count;
                            });
  }
  std::string scratch;
  ReplyWriter& reply = read.out.entries();
  size_t count = 0;
  for (auto& [id, delivery] : own) {
    if (!read.out.has_room()) break;
    ++count;
    const auto fields = stream.fields(id, scratch);
    if (!fields) {  // The entry has been deleted.
      reply.array(2);
      reply.bulk(stream_id_text(id));
      reply.null_array();
      continue;
    }
    reply_entry(reply, id, *fields);
    delivery.delivered_ms = read.now_ms;
    delivery.count_delivery();
    stream.set_delivery(group, id, delivery);
  }
  return count;
}

using GroupIds = std::vector<std::optional<StreamId>>;  // An empty one stands for ">".

std::optional<GroupIds> group_ids(CommandContext& context, const StreamReadOptions& options) {
  GroupIds result;
  for (size_t i = 0; i < options.keys; ++i) {
    const std::string_view text = context.args[options.first_key + options.keys + i];
    if (text == "$" || text == "+") {
      return refuse(
          context,
          fmt::format(
              "ERR The {0} ID is meaningless in the context of XREADGROUP: you want to read the "
              "history of this consumer by specifying a proper ID, or use the > ID to get new "
              "messages. The {0} ID would just return an empty result set.",
              text));
    }
    const auto stream = open_as<StreamRef>(context, i);
    if (!stream) return std::nullopt;
    if (!stream->exists() || !stream->group(options.group)) {
      return refuse(context, no_group(context.keys[i].name, options.group) +
                                 " in XREADGROUP with GROUP option");
    }
    const auto id = text == ">" ? std::optional<StreamId>() : parse_stream_id(text);
    if (text != ">" && !id) return refuse(context, kBadStreamId);
    result.push_back(id);
  }
  return result;
}

void xgroup_create_command(CommandContext& context) {
  if (context.args[3].size() > StreamRef::kGroupBytesMax) {
    return context.reply.error("ERR the name of the consumer group is too long");
  }
  const auto options = group_options(context, true);
  if (!options) return;
  auto stream =
      options->makes_stream ? open_as<StreamRef>(context) : group_argument(context, false);
  if (!stream) return;
  const auto begin = group_begin(context, *stream);
  if (!begin) return;
  if (stream->exists() && stream->group(context.args[3])) {
    return context.reply.error("BUSYGROUP Consumer Group name already exists");
  }
  if (!stream->exists()) stream->set_head({});
  stream->set_group(context.args[3], {*begin, options->entries_read_of(*stream)});
  stream->notify();
  context.reply.ok();
}

void xgroup_setid_command(CommandContext& context) {
  const auto options = group_options(context, false);
  if (!options) return;
  auto stream = group_argument(context, true);
  if (!stream) return;
  const auto begin = group_begin(context, *stream);
  if (!begin) return;
  stream->set_group(context.args[3], {*begin, options->entries_read_of(*stream)});
  stream->notify();
  context.reply.ok();
}

void xgroup_destroy_command(CommandContext& context) {
  auto stream = group_argument(context, false);
  if (!stream) return;
  const bool there = stream->group(context.args[3]).has_value();
  if (there) stream->remove_group(context.args[3]);
  context.reply.integer(there ? 1 : 0);
}

void xgroup_createconsumer_command(CommandContext& context) {
  auto stream = group_argument(context, true);
  if (!stream) return;
  const bool there = stream->consumer(context.args[3], context.args[4]).has_value();
  if (!there) {
    stream->set_consumer(context.args[3], context.args[4], {context.now_ms(), 0});
    stream->notify();
  }
  context.reply.integer(there ? 0 : 1);
}

void xgroup_delconsumer_command(CommandContext& context) {
  auto stream = group_argument(context, true);
  if (!stream) return;
  const std::string_view group = context.args[3], consumer = context.args[4];
  std::vector<StreamId> ids;
  stream->visit_deliveries(group, {}, StreamId::last(),
                           [&](StreamId id, const StreamDelivery& delivery) {
                             if (delivery.is_owned_by(consumer)) ids.push_back(id);
                             return true;
                           });
  for (const StreamId id : ids) stream->remove_delivery(group, id);
  stream->remove_consumer(group, consumer);
  context.reply.integer(static_cast<int64_t>(ids.size()));
}

void xreadgroup_command(CommandContext& context) {
  const auto options = parse_stream_read(context.args, true);
  if (!options) return context.reply.error(options.error());
  const auto ids = group_ids(context, *options);
  if (!ids) return;
  GroupReadReply reply(context, options->budget);
  for (size_t i = 0; i < options->keys && !reply.budget().is_spent(); ++i) {
    StreamRef stream = *open_as<StreamRef>(context, i);
    const GroupRead read{stream, *options, context.now_ms(), reply,
                         std::min(options->count, reply.budget().entries)};
    const std::optional<StreamId> after = (*ids)[i];
    ClaimedEntries claimed;
    if (options->claim_idle_ms && !after) claimed = deliver_idle(read, *options->claim_idle_ms);
    const size_t count = after ? deliver_again(read, *after)
                               : claimed.count + deliver_new(read, read.count - claimed.count);
    if (options->block_ms && claimed.next_in_ms != UINT64_MAX) {
      context.waits.wake_after(context.keys[i], claimed.next_in_ms);
    }
    note_consumer(stream, options->group, options->consumer, context.now_ms(), count > 0);
    if (count > 0 || after) reply.end_stream(context.keys[i].name, count);
  }
  reply.finish();
}

void xack_command(CommandContext& context) {
  auto stream = open_as<StreamRef>(context);
  if (!stream) return;
  std::vector<StreamId> ids;
  for (size_t at = 3; at < context.args.size(); ++at) {
    const auto id = parse_stream_id(context.args[at]);
    if (!id) {
      const bool any = stream->exists() && stream->group(context.args[2]);
      if (any) return context.reply.error(kBadStreamId);
      return context.reply.integer(0);
    }
    ids.push_back(*id);
  }
  int64_t acknowledged = 0;
  for (const StreamId id : ids) {
    if (stream->exists() && stream->remove_delivery(context.args[2], id)) ++acknowledged;
  }
  context.reply.integer(acknowledged);
}

// ---- the table's entries

constexpr KeySpec kGroupStreams[] = {{.flags = key_flag::kRo | key_flag::kAccess,
                                      .begin = KeySpec::Begin::keyword,
                                      .keyword = "STREAMS",
                                      .start_from = 4,
                                      .last_key = -1,
                                      .limit = 2,
                                      .options = kStreamReadOptions}};

// The key follows the subcommand.
constexpr KeySpec kSecondInserted[] = {{.flags = key_flag::kRw | key_flag::kInsert, .index = 2}};

constexpr KeySpec kSecondDeleted[] = {{.flags = key_flag::kRw | key_flag::kDelete, .index = 2}};

constexpr KeySpec kSecondUpdated[] = {{.flags = key_flag::kRw | key_flag::kUpdate, .index = 2}};

constexpr HistoryEntry kCreateHistory[] = {
    {"7.0.0", "`ENTRIESREAD` initializes the counter from which lag is computed."}};

constexpr HistoryEntry kSetidHistory[] = {
    {"7.0.0", "`ENTRIESREAD` sets the counter from which lag is computed."}};

constexpr CommandSpec kGroupSubcommands[] = {
    CommandSpec("create", -5, kWrite | kDenyOom | kConstantTime, kSecondInserted,
                &xgroup_create_command,
                "key group id-selector<id|new-id'$'> MKSTREAM? "
                "ENTRIESREAD=entriesread:integer/entries-read?",
                "5.0.0", "O(1)", "Adds a consumer group that reads a stream from after a given ID.",
                {.history = kCreateHistory}),
    CommandSpec("createconsumer", 5, kWrite | kDenyOom | kConstantTime, kSecondInserted,
                &xgroup_createconsumer_command, "key group consumer", "6.2.0", "O(1)",
                "Registers a consumer with a group before its first read."),
    CommandSpec("delconsumer", 5, kWrite | kConstantTime, kSecondDeleted,
                &xgroup_delconsumer_command, "key group consumer", "5.0.0", "O(1)",
                "Drops a consumer and its pending entries from a group."),
    CommandSpec("destroy", 4, kWrite, kSecondDeleted, &xgroup_destroy_command, "key group", "5.0.0",
                "O(C+P) B+ tree deletions for a group with C consumers and P pending entries.",
                "Drops a group together with its consumers and pending entries."),
    CommandSpec("help", 2, kLoading | kStale | kConstantTime, {}, &help_command<kGroupHelp>, "",
                "5.0.0", "O(1)", "Lists the XGROUP subcommands and their arguments."),
    CommandSpec("setid", -5, kWrite | kConstantTime, kSecondUpdated, &xgroup_setid_command,
                "key group id-selector<id|new-id'$'> ENTRIESREAD=entriesread:integer/entries-read?",
                "5.0.0", "O(1)", "Moves the position from which a group reads new entries.",
                {.history = kSetidHistory}),
};

constexpr CommandSpec kStreamGroupCommands[] = {
    CommandSpec("xack", -4, kWrite | kFast | kConstantTime, kKeyUpdated, &xack_command,
                "key group id*", "5.0.0", "O(1) B+ tree operations per ID.",
                "Marks entries as processed, so that they are no longer pending in a group."),
    CommandSpec("xgroup", -2, 0, {}, nullptr, "", "5.0.0", "Varies by subcommand.",
                "Creates, changes and drops groups and their consumers.",
                {.subcommands = kGroupSubcommands}),
    CommandSpec(
        "xreadgroup", -7, kWrite | kBlocking, kGroupStreams, &xreadgroup_command,
        "GROUP=group-block(group consumer) COUNT=count:integer? MAXCOUNT=maxcount:integer?@8.10.0 "
        "MAXSIZE=maxsize:integer?@8.10.0 BLOCK=milliseconds:integer? "
        "CLAIM=min-idle-time:integer? NOACK? STREAMS=streams(key* id*)",
        "5.0.0", "O(M*log(N)) per stream, to deliver M of its N entries.",
        "Delivers new entries to a group's consumer, or repeats those pending for it.",
        {.pops_first = true}),
};

}  // namespace

ConstList<CommandSpec> stream_group_commands() { return kStreamGroupCommands; }

}  // namespace quorate::redis
