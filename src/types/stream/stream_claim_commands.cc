// XPENDING, XCLAIM, XAUTOCLAIM and XNACK, which work on the pending entries of consumer groups.
// Source: Redis 7.2 t_stream.c.
#include <algorithm>
#include <expected>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "quorate/dispatch/listeners/key_waits.h"
#include "quorate/engine/arguments.h"
#include "quorate/engine/read_key.h"
#include "quorate/engine/reply_limit.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/protocol/table/spec_parts.h"
#include "quorate/types/stream/stream_ref.h"

#include "types/command_parts.h"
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
  if (!delivery->is_idle_for(claim.idle_min_ms, claim.now_ms)) return false;
  delivery->consumer = claim.consumer;
  delivery->delivered_ms = claim.delivered_ms;
  if (claim.deliveries) {
    delivery->deliveries = *claim.deliveries;
  } else if (!claim.only_ids) {
    delivery->count_delivery();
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

// Opens the stream. Returns nothing after writing an error
// reply if it lacks the group.
std::optional<StreamRef> existing_group(CommandContext& context) {
  auto stream = open_as<StreamRef>(context);
  if (!stream || (stream->exists() && stream->group(context.args[2]))) return stream;
  return refuse(context, no_group(context.args[1], context.args[2]));
}

void reply_pending_summary(CommandContext& context, const StreamRef& stream) {
  std::map<std::string, uint64_t> consumers;
  std::optional<StreamId> first, last;
  stream.visit_deliveries(context.args[2], {}, StreamId::last(),
                          [&](StreamId id, const StreamDelivery& delivery) {
                            if (!first) first = id;
                            last = id;
                            if (!delivery.is_released()) ++consumers[delivery.consumer];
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
    const bool waited = delivery.is_idle_for(idle_min_ms, now_ms);
    const bool wanted = !one_consumer || delivery.is_owned_by(args[first + 3]);
    if (waited && wanted) found.emplace_back(id, delivery);
    return found.size() < static_cast<size_t>(count);
  };
  if (count > 0) stream->visit_deliveries(args[2], range->from, range->to, take);
  context.reply.array(found.size());
  for (const auto& [id, delivery] : found) {
    context.reply.array(4);
    context.reply.bulk(stream_id_text(id));
    context.reply.bulk(delivery.consumer);
    context.reply.integer(delivery.is_released() ? -1
                                                 : static_cast<int64_t>(delivery.idle_ms(now_ms)));
    context.reply.integer(static_cast<int64_t>(delivery.deliveries));
  }
}

// Makes blocked XREADGROUPs with CLAIM look at the pending entries again.
void wake_claimers(CommandContext& context) {
  KeyWaits& waits = context.waits;
  if (waits.waiters() != 0) waits.wake_after(context.keys[0], 0);
}

// An entry takes at most a few times its stored size in the reply.
bool exceeds_reply_limit(const CommandContext& context, StreamRef& stream,
                         const std::vector<StreamId>& ids) {
  if (ids.size() == 1) return false;
  std::string scratch;
  size_t bytes = 0;
  return std::ranges::any_of(ids, [&](StreamId id) {
    bytes += stream.fields(id, scratch).value_or("").size();
    return bytes > reply_bytes_max(context.env);
  });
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
  if (!wanted.only_ids && exceeds_reply_limit(context, *stream, ids))
    return context.reply.error(kReplyTooLarge);
  if (StreamGroupState state = *stream->group(args[2]); last_id > state.last_delivered) {
    state.last_delivered = last_id;
    stream->set_group(args[2], state);
  }
  OutputBuffer entries;
  ReplyWriter reply(entries, context.reply.resp3() ? 3 : 2);
  size_t claimed = 0;
  for (const StreamId id : ids) claimed += claim(*stream, wanted, id, reply) ? 1 : 0;
  // Replicas and backups receive an XNACK in this form.
  if (!StreamDelivery{wanted.delivered_ms, 0, std::string(wanted.consumer)}.is_released()) {
    note_consumer(*stream, wanted.group, wanted.consumer, wanted.now_ms, claimed > 0);
  }
  if (wanted.force || wanted.delivered_ms != wanted.now_ms) wake_claimers(context);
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
  size_t claimed = 0, visited = 0;
  std::vector<StreamId> gone;
  while (visited < std::min(ids.size(), count * kLooksPerEntry) && claimed + gone.size() < count) {
    const StreamId id = ids[visited++];
    if (!stream->contains(id)) gone.push_back(id);
    claimed += claim(*stream, wanted, id, reply) ? 1 : 0;
  }
  note_consumer(*stream, wanted.group, wanted.consumer, wanted.now_ms, claimed > 0);
  context.reply.array(3);
  context.reply.bulk(stream_id_text(visited < ids.size() ? ids[visited] : StreamId{}));
  context.reply.array(claimed);
  context.reply.raw(entries.view());
  context.reply.array(gone.size());
  for (const StreamId id : gone) context.reply.bulk(stream_id_text(id));
}

struct Nack {
  Args ids = {};
  std::optional<uint64_t> deliveries;  // This replaces the count.
  bool is_silent = false;              // The last delivery does not count.
  bool force = false;
};

std::expected<Nack, std::string> parse_nack(Args args) {
  Nack nack{.deliveries = {}, .is_silent = same_name(args[3], "SILENT")};
  if (same_name(args[3], "FATAL")) {
    nack.deliveries = StreamDelivery::kDeliveriesMax;
  } else if (!nack.is_silent && !same_name(args[3], "FAIL")) {
    return std::unexpected("ERR mode must be SILENT, FAIL, or FATAL");
  }
  for (size_t at = 4; at < args.size(); ++at) {
    const bool more = at + 1 < args.size();
    if (same_name(args[at], "FORCE")) {
      nack.force = true;
    } else if (same_name(args[at], "IDS") && more) {
      const auto count = object::parse_integer(args[++at]);
      if (!count || *count < 1) return std::unexpected("ERR numids must be a positive integer");
      const size_t first = at + 1;
      at += static_cast<size_t>(*count);
      if (at >= args.size()) return std::unexpected("ERR number of IDs doesn't match numids");
      nack.ids = args.subspan(first, static_cast<size_t>(*count));
    } else if (same_name(args[at], "RETRYCOUNT") && more) {
      const auto count = object::parse_integer(args[++at]);
      if (!count) return std::unexpected(std::string(kNotAnInteger));
      if (*count < 0) return std::unexpected("ERR Invalid RETRYCOUNT value, must be >= 0");
      nack.deliveries = static_cast<uint64_t>(*count);
    } else {
      return std::unexpected("ERR Unrecognized XNACK option '" + std::string(args[at]) + "'");
    }
  }
  if (nack.ids.empty()) return std::unexpected("ERR syntax error, expected IDS keyword");
  return nack;
}

void xnack_command(CommandContext& context) {
  auto stream = existing_group(context);
  if (!stream) return;
  const auto nack = parse_nack(context.args);
  if (!nack) return context.reply.error(nack.error());
  const auto ids = stream_id_arguments(context, nack->ids);
  if (!ids) return;
  int64_t released = 0;
  for (const StreamId id : *ids) {
    const auto delivery = stream->delivery(context.args[2], id);
    if (!delivery && (!nack->force || !stream->contains(id))) continue;
    uint64_t deliveries = delivery ? delivery->deliveries : 0;
    if (nack->is_silent && deliveries > 0) --deliveries;
    const uint64_t number = std::min(stream->last_release() + 1, StreamDelivery::kReleasesMax - 1);
    stream->set_delivery(context.args[2], id, {number, nack->deliveries.value_or(deliveries), {}});
    ++released;
  }
  if (released != 0) wake_claimers(context);
  context.reply.integer(released);
}

// ---- the table's entries

constexpr KeySpec kClaimed[] = {{.flags = key_flag::kRw | key_flag::kAccess | key_flag::kDelete}};

constexpr HistoryEntry kAutoclaimHistory[] = {{"7.0.0",
                                               "The reply ends with the pending IDs that were "
                                               "dropped because their entries no longer exist."}};

constexpr HistoryEntry kPendingHistory[] = {
    {"6.2.0", "`IDLE` filters by idle time, and a `(` before an ID excludes that bound."}};

constexpr CommandSpec kStreamClaimCommands[] = {
    CommandSpec(
        "xautoclaim", -6, kWrite | kFast | command_flag::kConstantTime, kClaimed,
        &xautoclaim_command, "key group consumer min-idle-time start COUNT=count:integer? JUSTID?",
        "6.2.0",
        "O(1) B+ tree operations per pending entry examined, and COUNT limits their number.",
        "Scans a group's pending entries and reassigns the idle ones to a consumer.",
        {.tips = kNondeterministicTips, .history = kAutoclaimHistory}),
    CommandSpec(
        "xclaim", -6, kWrite | kFast, kKeyUpdated, &xclaim_command,
        "key group consumer min-idle-time id* IDLE=ms:integer? "
        "TIME=unix-time-milliseconds:unix-time? RETRYCOUNT=count:integer? FORCE? JUSTID? "
        "LASTID=lastid?",
        "5.0.0", "O(M*log(N)) for M IDs in a stream of N entries.",
        "Reassigns the given pending entries to a consumer if they have been idle long enough.",
        {.tips = kNondeterministicTips}),
    CommandSpec(
        "xnack", -7, kWrite | kFast | command_flag::kConstantTime, kKeyUpdated, &xnack_command,
        "key group mode<SILENT|FAIL|FATAL> IDS=ids(numids:integer id*) RETRYCOUNT=count:integer? "
        "FORCE?",
        "8.8.0", "O(1) B+ tree operations per ID.",
        "Gives up pending entries, so that any consumer of the group can claim them at once."),
    CommandSpec("xpending", -3, kReadonly, kKeyRead, &xpending_command,
                "key group filters(IDLE=min-idle-time:integer?@6.2.0 start end count:integer "
                "consumer?)?",
                "5.0.0",
                "O(P) for P pending entries examined. The summary form examines all of the "
                "group's, and filters may skip many.",
                "Summarizes or lists the entries that a group has received but not acknowledged.",
                {.tips = kNondeterministicTips, .history = kPendingHistory}),
};

}  // namespace

ConstList<CommandSpec> stream_claim_commands() { return kStreamClaimCommands; }

}  // namespace quorate::redis
