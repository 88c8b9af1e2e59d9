// XPENDING, XCLAIM and XAUTOCLAIM, which work on the pending entries of consumer groups. Source:
// Redis 7.2 t_stream.c.
#include <algorithm>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "quorate/dispatch/engine/arguments.h"
#include "quorate/dispatch/engine/read_key.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/protocol/table/spec_parts.h"
#include "quorate/types/stream/stream_ref.h"

#include "types/stream/stream_group.h"
#include "types/stream/stream_options.h"
#include "types/stream/stream_type.h"

namespace quorate::redis {
namespace {

struct Claim {
  std::string_view group, consumer;
  uint64_t now_ms = 0;
  uint64_t idle_min_ms = 0;
  uint64_t delivered_ms = 0;
  std::optional<uint64_t> deliveries;
  bool force = false, only_ids = false;
};

std::optional<int64_t> claim_number(CommandContext& context, size_t index, std::string_view name) {
  return integer_argument(context, index,
                          "ERR Invalid " + std::string(name) + " option argument for XCLAIM");
}

// Assigns the entry to the consumer if it has been idle for long enough, and adds it to the reply.
bool claim(StreamRef& stream, const Claim& claim, StreamId id, ReplyWriter& reply) {
  std::string scratch;
  auto delivery = stream.delivery(claim.group, id);
  if (!stream.contains(id)) {
    if (delivery) stream.remove_delivery(claim.group, id);
    return false;
  }
  if (!delivery && !claim.force) return false;
  if (!delivery) delivery.emplace().deliveries = 1;
  // The clock of the node that delivered the entry may be ahead.
  const bool is_fresh = delivery->delivered_ms + claim.idle_min_ms > claim.now_ms;
  if (claim.idle_min_ms != 0 && delivery->delivered_ms != 0 && is_fresh) return false;
  delivery->consumer = claim.consumer;
  delivery->delivered_ms = claim.delivered_ms;
  if (claim.deliveries) {
    delivery->deliveries = *claim.deliveries;
  } else if (!claim.only_ids) {
    ++delivery->deliveries;
  }
  stream.set_delivery(claim.group, id, *delivery);
  if (claim.only_ids) {
    reply.bulk(stream_id_text(id));
  } else {
    reply_entry(reply, id, *stream.fields(id, scratch));
  }
  return true;
}

Claim claim_of(const CommandContext& context, int64_t idle_min_ms) {
  Claim claim;
  claim.group = context.args[2];
  claim.consumer = context.args[3];
  claim.now_ms = claim.delivered_ms = context.now_ms();
  claim.idle_min_ms = static_cast<uint64_t>(std::max<int64_t>(idle_min_ms, 0));
  return claim;
}

// Parses the options that follow the ids of XCLAIM, from `at` on.
bool claim_options(CommandContext& context, size_t at, Claim& claim, StreamId& last_id) {
  const Args args = context.args;
  for (; at < args.size(); ++at) {
    const bool more = at + 1 < args.size();
    if (same_name(args[at], "FORCE")) {
      claim.force = true;
    } else if (same_name(args[at], "JUSTID")) {
      claim.only_ids = true;
    } else if (same_name(args[at], "IDLE") && more) {
      const auto idle = claim_number(context, ++at, "IDLE");
      if (!idle) return false;
      claim.delivered_ms = claim.now_ms - static_cast<uint64_t>(*idle);
    } else if (same_name(args[at], "TIME") && more) {
      const auto time = claim_number(context, ++at, "TIME");
      if (!time) return false;
      claim.delivered_ms = static_cast<uint64_t>(*time);
    } else if (same_name(args[at], "RETRYCOUNT") && more) {
      const auto count = claim_number(context, ++at, "RETRYCOUNT");
      if (!count) return false;
      claim.deliveries = static_cast<uint64_t>(std::max<int64_t>(*count, 0));
    } else if (same_name(args[at], "LASTID") && more) {
      const auto id = stream_id_argument(context, ++at);
      if (!id) return false;
      last_id = *id;
    } else {
      context.reply.error("ERR Unrecognized XCLAIM option '" + std::string(args[at]) + "'");
      return false;
    }
  }
  // An invalid or future delivery time is replaced by the current time.
  if (claim.delivered_ms > claim.now_ms) claim.delivered_ms = claim.now_ms;
  return true;
}

// Opens the stream for XPENDING, XCLAIM and XAUTOCLAIM. Returns nothing after writing an error
// reply if it lacks the group.
std::optional<StreamRef> existing_group(CommandContext& context) {
  auto stream = open_as<StreamRef>(context);
  if (!stream || (stream->exists() && stream->group(context.args[2]))) return stream;
  context.reply.error(no_group(context.args[1], context.args[2]));
  return std::nullopt;
}

void reply_pending_summary(CommandContext& context, const StreamRef& stream) {
  std::map<std::string, uint64_t> consumers;
  std::optional<StreamId> first, last;
  stream.visit_deliveries(context.args[2], {}, StreamId::last(),
                          [&](StreamId id, const StreamDelivery& delivery) {
                            if (!first) first = id;
                            last = id;
                            ++consumers[delivery.consumer];
                            return true;
                          });
  context.reply.array(4);
  context.reply.integer(static_cast<int64_t>(stream.count_deliveries(context.args[2])));
  if (!first) {
    context.reply.null();
    context.reply.null();
    return context.reply.null_array();
  }
  context.reply.bulk(stream_id_text(*first));
  context.reply.bulk(stream_id_text(*last));
  context.reply.array(consumers.size());
  for (const auto& [name, count] : consumers) {
    context.reply.array(2);
    context.reply.bulk(name);
    context.reply.bulk_integer(static_cast<int64_t>(count));
  }
}

void xpending_command(CommandContext& context) {
  const Args args = context.args;
  const bool idle = args.size() > 3 && same_name(args[3], "IDLE");
  const size_t first = idle ? 5 : 3;
  if (args.size() != 3 && (args.size() < first + 3 || args.size() > first + 4)) {
    return context.reply.error(kSyntaxError);
  }
  uint64_t idle_min_ms = 0;
  int64_t count = 0;
  std::optional<StreamRange> range;
  if (args.size() > 3) {
    if (idle) {
      const auto given = integer_argument(context, 4);
      if (!given) return;
      idle_min_ms = static_cast<uint64_t>(std::max<int64_t>(*given, 0));
    }
    const auto given = integer_argument(context, first + 2);
    if (!given) return;
    count = std::max<int64_t>(*given, 0);
    range = stream_range_arguments(context, first, first + 1);
    if (!range) return;
  }
  const auto stream = existing_group(context);
  if (!stream) return;
  if (!range) return reply_pending_summary(context, *stream);
  const bool one_consumer = args.size() == first + 4;
  std::vector<std::pair<StreamId, StreamDelivery>> found;
  const uint64_t now_ms = context.now_ms();
  const auto take = [&](StreamId id, const StreamDelivery& delivery) {
    const bool waited = delivery.delivered_ms + idle_min_ms <= now_ms;
    const bool wanted = !one_consumer || delivery.consumer == args[first + 3];
    if (waited && wanted) found.emplace_back(id, delivery);
    return found.size() < static_cast<size_t>(count);
  };
  if (count > 0) stream->visit_deliveries(args[2], range->from, range->to, take);
  context.reply.array(found.size());
  for (const auto& [id, delivery] : found) {
    context.reply.array(4);
    context.reply.bulk(stream_id_text(id));
    context.reply.bulk(delivery.consumer);
    context.reply.integer(static_cast<int64_t>(now_ms - std::min(now_ms, delivery.delivered_ms)));
    context.reply.integer(static_cast<int64_t>(delivery.deliveries));
  }
}

void xclaim_command(CommandContext& context) {
  const Args args = context.args;
  auto stream = existing_group(context);
  if (!stream) return;
  const auto idle = integer_argument(context, 4, "ERR Invalid min-idle-time argument for XCLAIM");
  if (!idle) return;
  size_t at = 5;
  std::vector<StreamId> ids;
  for (; at < args.size(); ++at) {
    const auto id = parse_stream_id(args[at]);
    if (!id) break;
    ids.push_back(*id);
  }
  Claim wanted = claim_of(context, *idle);
  StreamId last_id;
  if (!claim_options(context, at, wanted, last_id)) return;
  if (StreamGroupState state = *stream->group(args[2]); last_id > state.last_delivered) {
    state.last_delivered = last_id;
    stream->set_group(args[2], state);
  }
  OutputBuffer entries;
  ReplyWriter reply(entries, context.reply.resp3() ? 3 : 2);
  size_t claimed = 0;
  for (const StreamId id : ids) claimed += claim(*stream, wanted, id, reply) ? 1 : 0;
  note_consumer(*stream, wanted.group, wanted.consumer, wanted.now_ms, claimed > 0);
  context.reply.array(claimed);
  context.reply.raw(entries.view());
}

void xautoclaim_command(CommandContext& context) {
  constexpr uint64_t kLooksPerEntry = 10;
  constexpr int64_t kCountMax = INT64_MAX / 16;
  const Args args = context.args;
  const auto idle =
      integer_argument(context, 4, "ERR Invalid min-idle-time argument for XAUTOCLAIM");
  if (!idle) return;
  const auto range = stream_range_arguments(context, 5, 5);
  if (!range) return;
  uint64_t count = 100;
  Claim wanted = claim_of(context, *idle);
  for (size_t at = 6; at < args.size(); ++at) {
    if (same_name(args[at], "COUNT") && at + 1 < args.size()) {
      const auto given = integer_argument(context, ++at);
      if (!given) return;
      if (*given < 1 || *given > kCountMax) return context.reply.error("ERR COUNT must be > 0");
      count = static_cast<uint64_t>(*given);
    } else if (same_name(args[at], "JUSTID")) {
      wanted.only_ids = true;
    } else {
      return context.reply.error(kSyntaxError);
    }
  }
  auto stream = existing_group(context);
  if (!stream) return;
  std::vector<StreamId> ids;
  stream->visit_deliveries(args[2], range->from, StreamId::last(), [&](StreamId id, const auto&) {
    ids.push_back(id);
    return ids.size() <= count * kLooksPerEntry;
  });
  OutputBuffer entries;
  ReplyWriter reply(entries, context.reply.resp3() ? 3 : 2);
  size_t claimed = 0, set_expiry_scan_times = 0;
  std::vector<StreamId> gone;
  while (set_expiry_scan_times < std::min(ids.size(), count * kLooksPerEntry) &&
         claimed + gone.size() < count) {
    const StreamId id = ids[set_expiry_scan_times++];
    if (!stream->contains(id)) gone.push_back(id);
    claimed += claim(*stream, wanted, id, reply) ? 1 : 0;
  }
  note_consumer(*stream, wanted.group, wanted.consumer, wanted.now_ms, claimed > 0);
  context.reply.array(3);
  context.reply.bulk(
      stream_id_text(set_expiry_scan_times < ids.size() ? ids[set_expiry_scan_times] : StreamId{}));
  context.reply.array(claimed);
  context.reply.raw(entries.view());
  context.reply.array(gone.size());
  for (const StreamId id : gone) context.reply.bulk(stream_id_text(id));
}

// ---- the table's entries

using command_flag::kFast;
using command_flag::kReadonly;
using command_flag::kWrite;

constexpr KeySpec kClaimed[] = {{.flags = key_flag::kRw | key_flag::kAccess | key_flag::kDelete}};

constexpr HistoryEntry kAutoclaimHistory[] = {
    {"7.0.0",
     "Added an element to the reply array, containing deleted entries the command cleared "
     "from the PEL"}};

constexpr HistoryEntry kPendingHistory[] = {
    {"6.2.0", "Added the `IDLE` option and exclusive range intervals."}};

constexpr CommandSpec kStreamClaimCommands[] = {
    CommandSpec(
        "xautoclaim", -6, kWrite | kFast | command_flag::kConstantTime, kClaimed,
        &xautoclaim_command, "key group consumer min-idle-time start COUNT=count:integer? JUSTID?",
        "6.2.0", "O(1) if COUNT is small.",
        "Changes, or acquires, ownership of messages in a consumer group, as if the messages "
        "were delivered to as consumer group member.",
        {.tips = kNondeterministicTips, .history = kAutoclaimHistory}),
    CommandSpec(
        "xclaim", -6, kWrite | kFast, kKeyUpdated, &xclaim_command,
        "key group consumer min-idle-time id* IDLE=ms:integer? "
        "TIME=unix-time-milliseconds:unix-time? RETRYCOUNT=count:integer? FORCE? JUSTID? "
        "LASTID=lastid?",
        "5.0.0", "O(log N) with N being the number of messages in the PEL of the consumer group.",
        "Changes, or acquires, ownership of a message in a consumer group, as if the message "
        "was delivered a consumer group member.",
        {.tips = kNondeterministicTips}),
    CommandSpec(
        "xpending", -3, kReadonly, kKeyRead, &xpending_command,
        "key group filters(IDLE=min-idle-time:integer?@6.2.0 start end count:integer "
        "consumer?)?",
        "5.0.0",
        "O(N) with N being the number of elements returned, so asking for a small fixed "
        "number of entries per call is O(1). O(M), where M is the total number of entries "
        "scanned when used with the IDLE filter. When the command returns just the summary "
        "and the list of consumers is small, it runs in O(1) time; otherwise, an additional "
        "O(N) time for iterating every consumer.",
        "Returns the information and entries from a stream consumer group's pending entries "
        "list.",
        {.tips = kNondeterministicTips, .history = kPendingHistory}),
};

}  // namespace

ConstList<CommandSpec> stream_claim_commands() { return kStreamClaimCommands; }

}  // namespace quorate::redis
