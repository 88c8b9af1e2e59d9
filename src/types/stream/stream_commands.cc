// Commands on the entries of streams; those on consumer groups are in stream_group_commands.cc.
// Source: Redis 7.2 t_stream.c.
#include <algorithm>
#include <optional>
#include <string>
#include <vector>

#include "quorate/dispatch/notifications/key_events.h"
#include "quorate/engine/arguments.h"
#include "quorate/engine/read_key.h"
#include "quorate/engine/reply_limit.h"
#include "quorate/engine/shard_env.h"
#include "quorate/engine/stream_read.h"
#include "quorate/object/codec.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/protocol/table/spec_parts.h"
#include "quorate/types/stream/stream_ref.h"

#include "types/command_parts.h"
#include "types/stream/stream_options.h"
#include "types/stream/stream_producers.h"
#include "types/stream/stream_type.h"

namespace quorate::redis {
namespace {

constexpr std::string_view kExhausted =
    "ERR The stream has exhausted the last possible ID, unable to add more items";

// Generates the id for "*". A pseudorandom number keeps the ids of concurrent writers apart. The
// sequence starts at it in a new millisecond, and advances by it if others may continue from the
// same last id.
std::optional<StreamId> own_id(CommandContext& context, const StreamHead& head) {
  const StreamId last = head.last_id;
  const bool is_later = context.now_ms() > last.ms;
  if (!is_later && (!context.space.may_conflict() || last.sequence > INT64_MAX)) return last.next();
  if (is_later && context.space.is_elected_writer()) return StreamId{context.now_ms(), 0};
  const uint64_t mark =
      context.space.mark_of_next(context.space.open(context.keys[0])) & UINT32_MAX;
  return is_later ? StreamId{context.now_ms(), mark} : StreamId{last.ms, last.sequence + 1 + mark};
}

// Resolves the id of a new entry: "*", "ms-*" or a complete id. Returns nothing after writing an
// error reply.
std::optional<StreamId> new_id(CommandContext& context, std::string_view text,
                               const StreamHead& head) {
  if (head.last_id == StreamId::last()) return refuse(context, kExhausted);
  if (text == "*") return own_id(context, head);
  const bool any_sequence = text.ends_with("-*");
  if (any_sequence) text.remove_suffix(2);
  auto id = parse_stream_id(text);
  if (!id || (any_sequence && text.find('-') != std::string_view::npos))
    return refuse(context, kBadStreamId);
  if (any_sequence && id->ms == head.last_id.ms) {
    const auto next = head.last_id.next();
    if (next && next->ms == id->ms) id = next;
  }
  if (!any_sequence && *id == StreamId{}) {
    return refuse(context, "ERR The ID specified in XADD must be greater than 0-0");
  }
  if (*id > head.last_id) return id;
  return refuse(context,
                "ERR The ID specified in XADD is equal or smaller than the target stream top item");
}

void reply_range(CommandContext& context, size_t from, size_t to, StreamRef::Way way) {
  uint64_t count = UINT64_MAX;
  const Args args = context.args;
  for (size_t at = 4; at < args.size(); ++at) {
    if (!same_name(args[at], "COUNT") || at + 1 == args.size()) {
      return context.reply.error(kSyntaxError);
    }
    const auto given = integer_argument(context, ++at);
    if (!given) return;
    count = static_cast<uint64_t>(std::max<int64_t>(*given, 0));
  }
  const auto range = stream_range_arguments(context, from, to);
  if (!range) return;
  const auto stream = read_as<StreamRef>(context);
  if (!stream) return;
  if (stream->exists() && count == 0) return context.reply.null_array();
  const bool any = stream->exists() && range->from <= range->to;
  const size_t all = any ? stream->rank(range->to) + (stream->contains(range->to) ? 1 : 0) -
                               stream->rank(range->from)
                         : 0;
  uint64_t left = std::min<uint64_t>(all, count);
  context.reply.array(left);
  if (left == 0) return;
  stream->visit_entries(range->from, range->to, way, [&](StreamId id, std::string_view fields) {
    reply_entry(context.reply, id, fields);
    return --left > 0;
  });
}

// Replies with the id of the new entry and returns it, or writes an error reply.
std::optional<StreamId> add_entry(CommandContext& context, StreamRef& stream,
                                  const TrimOptions& options) {
  StreamHead head = stream.head();
  const auto id = new_id(context, context.args[options.end], head);
  if (!id) return id;
  std::string bytes;
  object::ByteWriter out(bytes);
  for (const std::string_view word : context.args.subspan(options.end + 1)) out.sized(word);
  stream.append(std::move(head), *id, bytes);
  if (trim(stream, options, context.env.settings()) > 0) {
    context.events.also("xtrim");
  }
  context.reply.bulk(stream_id_text(*id));
  return id;
}

void add_entry_once(CommandContext& context, StreamRef& stream, const TrimOptions& options,
                    const IdempotencyOption& option) {
  const std::string iid = option.iid.empty() ? automatic_iid(context.args.subspan(options.end + 1))
                                             : std::string(option.iid);
  StreamProducers producers(stream, context.env.settings());
  const auto known = producers.find(option.producer, iid);
  if (option.is_propagated ? context.args[options.end] == "*" : known.has_value()) {
    if (stream.exists()) producers.count_duplicate();
    if (known) return context.reply.bulk(stream_id_text(*known));
    return context.reply.null();
  }
  if (const auto id = add_entry(context, stream, options)) producers.add(option.producer, iid, *id);
}

void xadd_command(CommandContext& context) {
  const auto options = trim_options(context, true);
  if (!options) return;
  const Args args = context.args;
  const size_t fields = args.size() - std::min(args.size(), options->end + 1);
  if (fields < 2 || fields % 2 != 0) return reply_wrong_arity(context);
  // A malformed id is refused before the key is opened.
  const std::string_view text = args[options->end];
  const std::string_view whole = text.ends_with("-*") ? text.substr(0, text.size() - 2) : text;
  if (text != "*" && !parse_stream_id(whole)) return context.reply.error(kBadStreamId);
  if (text != "*" && options->idempotency && !options->idempotency->is_propagated) {
    return context.reply.error(
        "ERR syntax error, IDMP/IDMPAUTO can be used only with auto-generated IDs");
  }
  auto stream = open_as<StreamRef>(context);
  if (!stream) return;
  if (!stream->exists() && !options->makes_stream) return context.reply.null();
  if (options->idempotency)
    return add_entry_once(context, *stream, *options, *options->idempotency);
  add_entry(context, *stream, *options);
}

void xlen_command(CommandContext& context) {
  const auto stream = read_as<StreamRef>(context);
  if (stream) context.reply.integer(static_cast<int64_t>(stream->length()));
}

void xtrim_command(CommandContext& context) {
  const auto options = trim_options(context, false);
  if (!options) return;
  auto stream = open_as<StreamRef>(context);
  if (!stream) return;
  const uint64_t removed = trim(*stream, *options, context.env.settings());
  context.reply.integer(static_cast<int64_t>(removed));
}

void xrange_command(CommandContext& context) {
  reply_range(context, 2, 3, StreamRef::Way::forward);
}

void xrevrange_command(CommandContext& context) {
  reply_range(context, 3, 2, StreamRef::Way::backward);
}

void xsetid_command(CommandContext& context) {
  const Args args = context.args;
  const auto id = stream_id_argument(context, 2);
  if (!id) return;
  std::optional<int64_t> added;
  std::optional<StreamId> deleted;
  for (size_t at = 3; at < args.size(); at += 2) {
    const bool more = at + 1 < args.size();
    if (more && same_name(args[at], "ENTRIESADDED")) {
      added = integer_argument(context, at + 1);
      if (!added) return;
      if (*added < 0) return context.reply.error("ERR entries_added must be positive");
    } else if (more && same_name(args[at], "MAXDELETEDID")) {
      deleted = stream_id_argument(context, at + 1);
      if (!deleted) return;
      if (*id < *deleted) {
        return context.reply.error(
            "ERR The ID specified in XSETID is smaller than the provided max_deleted_entry_id");
      }
    } else {
      return context.reply.error(kSyntaxError);
    }
  }
  auto stream = open_as<StreamRef>(context);
  if (!stream) return;
  if (!stream->exists()) return context.reply.error("ERR no such key");
  StreamHead head = stream->head();
  const size_t length = stream->length();
  if (length > 0 && stream->rank(*id) + (stream->contains(*id) ? 1 : 0) < length) {
    return context.reply.error(
        "ERR The ID specified in XSETID is smaller than the target stream top item");
  }
  if (*id < head.max_deleted_id) {
    return context.reply.error(
        "ERR The ID specified in XSETID is smaller than current max_deleted_entry_id");
  }
  if (added && length > 0 && static_cast<uint64_t>(*added) < length) {
    return context.reply.error(
        "ERR The entries_added specified in XSETID is smaller than the target stream length");
  }
  head.last_id = *id;
  if (added) head.entries_added = static_cast<uint64_t>(*added);
  if (deleted && *deleted != StreamId{}) head.max_deleted_id = *deleted;
  stream->set_head(head);
  context.reply.ok();
}

// The id after which XREAD reads if the argument is `text`. Empty if that is no id.
std::optional<StreamId> xread_position(const StreamRef& stream, std::string_view text) {
  if (text != "$" && text != "+") return parse_stream_id(text);
  StreamId position = StreamId::last();
  if (text == "$") return position;
  // The stream's last id may be that of a deleted entry. No entry has the id 0-0.
  stream.visit_entries({}, StreamId::last(), StreamRef::Way::backward,
                       [&](StreamId newest, std::string_view /*fields*/) {
                         position = newest.previous().value_or(StreamId{});
                         return false;
                       });
  return position;
}

// One stream's part of the reply of XREAD.
struct ReadPart {
  std::string_view key;
  StreamRef stream;
  StreamId from;
  uint64_t count = 0;  // at least 1

  void write_header(ReplyWriter& reply) const {
    if (!reply.resp3()) reply.array(2);
    reply.bulk(key);
    reply.array(count);
  }
  // Stops once the reply's buffer has `bytes_max`. Returns the number of entries written.
  uint64_t write_entries(ReplyWriter& reply, uint64_t bytes_max = UINT64_MAX) const {
    uint64_t written = 0;
    stream.visit_entries(from, StreamId::last(), StreamRef::Way::forward,
                         [&](StreamId id, std::string_view fields) {
                           reply_entry(reply, id, fields);
                           return ++written < count && reply.buffer().size() < bytes_max;
                         });
    return written;
  }
};

// Shortens or drops the parts that exceed MAXCOUNT or MAXSIZE.
void fit_into(StreamReadBudget budget, CommandContext& context, std::vector<ReadPart>& parts) {
  const bool measures = budget.bytes != UINT64_MAX;
  if (measures) budget.bytes = std::min<uint64_t>(budget.bytes, reply_bytes_max(context.env));
  size_t kept = 0;
  for (; kept < parts.size() && !budget.is_spent(); ++kept) {
    ReadPart& part = parts[kept];
    part.count = std::min(part.count, budget.entries);
    OutputBuffer measured;
    if (measures) {
      ReplyWriter trial(measured, context.reply.resp3() ? 3 : 2);
      part.count = part.write_entries(trial, budget.bytes);
      part.write_header(trial);
    }
    budget.spend(part.count, measured.size());
  }
  while (parts.size() > kept) parts.pop_back();
}

// Replies with the streams that have entries after the given ids. Blocking is left to the session.
void xread_command(CommandContext& context) {
  const Args args = context.args;
  const auto options = parse_stream_read(args, false);
  if (!options) return context.reply.error(options.error());
  std::vector<ReadPart> found;
  for (size_t i = 0; i < options->keys; ++i) {
    const std::string_view text = args[options->first_key + options->keys + i];
    if (text == ">") {
      return context.reply.error(
          "ERR The > ID can be specified only when calling XREADGROUP using the GROUP <group> "
          "<consumer> option.");
    }
    auto stream = read_as<StreamRef>(context, i);
    if (!stream) return;
    if (text == kLastStreamId) return context.reply.simple(stream_id_text(stream->head().last_id));
    const auto id = xread_position(*stream, text);
    if (!id) return context.reply.error(kBadStreamId);
    const auto next = id->next();
    const uint64_t newer = next && stream->exists() ? stream->length() - stream->rank(*next) : 0;
    if (next && newer != 0)
      found.push_back({context.keys[i].name, *stream, *next, std::min(newer, options->count)});
  }
  if (found.empty()) return context.reply.null_array();
  if (options->budget.is_limited()) fit_into(options->budget, context, found);
  const size_t begin = context.reply.buffer().size();
  reply_map_or_array(context.reply, found.size());
  for (const ReadPart& part : found) {
    // One stream may be named many times.
    if (context.reply.buffer().size() - begin > reply_bytes_max(context.env)) {
      return refuse_large_reply(context, begin);
    }
    part.write_header(context.reply);
    part.write_entries(context.reply);
  }
}

// ---- the table's entries

constexpr KeySpec kAdded[] = {{.flags = key_flag::kRw | key_flag::kUpdate,
                               .notes = "`MAXLEN` and `MINID` can remove existing entries."}};

constexpr KeySpec kDeleted[] = {{.flags = key_flag::kRw | key_flag::kDelete}};

constexpr KeySpec kStreams[] = {{.flags = key_flag::kRo | key_flag::kAccess,
                                 .begin = KeySpec::Begin::keyword,
                                 .keyword = "STREAMS",
                                 .start_from = 1,
                                 .last_key = -1,
                                 .limit = 2,
                                 .options = kStreamReadOptions}};

constexpr HistoryEntry kAddHistory[] = {
    {"6.2.0",
     "`NOMKSTREAM` leaves a missing key alone, `MINID` trims by ID, and `LIMIT` caps the "
     "trimming."},
    {"7.0.0", "With an ID of `<ms>-*`, the server picks the sequence number."}};

constexpr HistoryEntry kXsetidHistory[] = {
    {"7.0.0", "`ENTRIESADDED` and `MAXDELETEDID` set more of the metadata."}};

constexpr HistoryEntry kRangeHistory[] = {{"6.2.0", "A `(` before an ID excludes that bound."}};

constexpr HistoryEntry kTrimHistory[] = {
    {"6.2.0", "`MINID` trims by ID, and `LIMIT` caps how many entries are dropped."}};

constexpr std::string_view kEntryRangeComplexity = "O(log(N)+M) to read M of a stream's N entries.";

constexpr CommandSpec kStreamCommands[] = {
    CommandSpec("xadd", -5, kWrite | kHandsOnWork | kDenyOom | kFast | kConstantTime, kAdded,
                &xadd_command,
                "key NOMKSTREAM?@6.2.0 condition<KEEPREF|DELREF|ACKED>? "
                "idmp<IDMPAUTO=pid|IDMP=idmp(pid iid)>?@8.6.0 "
                "trim(strategy<MAXLEN|MINID@6.2.0> operator<equal'='|approximately'~'>? threshold "
                "LIMIT=count:integer?@6.2.0)? id-selector<auto-id'*'|id> data(field value)*",
                "5.0.0", "O(1) B+ tree operations, plus one deletion per trimmed entry.",
                "Writes an entry at the end of a stream and returns its ID.",
                {.tips = kNondeterministicTips, .history = kAddHistory}),
    CommandSpec("xlen", 2, kReadonly | kFast | kConstantTime, kKeyExamined, &xlen_command, "key",
                "5.0.0", "O(1)", "Counts a stream's entries."),
    CommandSpec("xrange", -4, kReadonly, kKeyRead, &xrange_command,
                "key start end COUNT=count:integer?", "5.0.0", kEntryRangeComplexity,
                "Reads the stream entries between two IDs, oldest first.",
                {.history = kRangeHistory}),
    CommandSpec(
        "xread", -4, kReadonly | kBlocking, kStreams, &xread_command,
        "COUNT=count:integer? MAXCOUNT=maxcount:integer?@8.10.0 MAXSIZE=maxsize:integer?@8.10.0 "
        "BLOCK=milliseconds:integer? STREAMS=streams(key* id*)",
        "5.0.0", "O(log(N)+M) per stream, to read M of its N entries.",
        "Reads the entries that follow a given ID in each stream, and can wait for new ones.",
        {.pops_first = true}),
    CommandSpec("xrevrange", -4, kReadonly, kKeyRead, &xrevrange_command,
                "key end start COUNT=count:integer?", "5.0.0",
                "O(log(N)+M) to read M of a stream's N entries.",
                "Reads the stream entries between two IDs, newest first.",
                {.history = kRangeHistory}),
    CommandSpec("xsetid", -3, kWrite | kDenyOom | kFast | kConstantTime, kKeyUpdated,
                &xsetid_command,
                "key last-id ENTRIESADDED=entries-added:integer?@7.0.0 "
                "MAXDELETEDID=max-deleted-id?@7.0.0",
                "5.0.0", "O(1)", "Overwrites a stream's last ID and related metadata.",
                {.history = kXsetidHistory}),
    CommandSpec(
        "xtrim", -4, kWrite, kDeleted, &xtrim_command,
        "key trim(strategy<MAXLEN|MINID@6.2.0> operator<equal'='|approximately'~'>? threshold "
        "LIMIT=count:integer?@6.2.0 condition<KEEPREF|DELREF|ACKED>?)",
        "5.0.0", "O(M*log(N)) to drop M of a stream's N entries.",
        "Drops a stream's oldest entries, down to a maximum length or a minimum ID.",
        {.tips = kNondeterministicTips, .history = kTrimHistory}),
};

}  // namespace

ConstList<CommandSpec> stream_commands() { return kStreamCommands; }

}  // namespace quorate::redis
