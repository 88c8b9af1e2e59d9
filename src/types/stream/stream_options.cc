#include "types/stream/stream_options.h"

#include <algorithm>
#include <fmt/format.h>
#include <vector>

#include "quorate/engine/arguments.h"
#include "quorate/engine/shard_env.h"
#include "quorate/object/codec.h"
#include "quorate/object/counter.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/rdb/rdb_packed.h"
#include "quorate/runtime/words.h"
#include "quorate/session/internal/propagated_command.h"

#include "types/command_parts.h"

namespace quorate::redis {
namespace {

// The default LIMIT of a trim with "~", in nodes.
constexpr uint64_t kRoughNodes = 100;
// The highest default, and the default without a node size.
constexpr uint64_t kRoughLimitMax = 1'000'000, kRoughLimitMin = 10'000;

std::optional<int64_t> not_negative(CommandContext& context, size_t index, std::string_view error) {
  const auto value = integer_argument(context, index);
  if (!value || *value >= 0) return value;
  return refuse(context, error);
}

// Parses one end of a range, and converts an exclusive bound to an inclusive one.
std::optional<StreamId> range_end(CommandContext& context, size_t index, bool is_from) {
  std::string_view text = context.args[index];
  const bool excluded = text.size() > 1 && text.front() == '(';
  if (excluded) text.remove_prefix(1);
  if (!excluded && text == "-") return StreamId{};
  if (!excluded && text == "+") return StreamId::last();
  const auto id = parse_stream_id(text, is_from ? 0 : UINT64_MAX);
  if (!id) return refuse(context, kBadStreamId);
  if (!excluded) return id;
  const auto beside = is_from ? id->next() : id->previous();
  if (!beside) {
    context.reply.error(is_from ? "ERR invalid start ID for the interval"
                                : "ERR invalid end ID for the interval");
  }
  return beside;
}

// Returns the number of arguments of the idempotency option at the start of `rest`, or 0.
size_t idempotency_words(Args rest) {
  if (rest.size() > 1 && same_name(rest[0], "IDMPAUTO")) return 2;
  return rest.size() > 2 && (same_name(rest[0], "IDMP") || rest[0] == kPropagatedIdmp) ? 3 : 0;
}

// Returns an error reply, or an empty string.
std::string take_idempotency(Args words, TrimOptions& options) {
  if (options.idempotency) return "ERR syntax error, IDMP/IDMPAUTO specified multiple times";
  const bool has_iid = words.size() == 3, is_propagated = words[0] == kPropagatedIdmp;
  if (words[1].empty()) {
    return fmt::format("ERR syntax error, {} requires a non-empty producer ID",
                       has_iid ? "IDMP" : "IDMPAUTO");
  }
  if (has_iid && words[2].empty() && !is_propagated) {
    return "ERR syntax error, IDMP requires a non-empty idempotent ID";
  }
  options.idempotency = {words[1], has_iid ? words[2] : "", is_propagated};
  return {};
}

}  // namespace

std::optional<StreamId> parse_stream_id(std::string_view text, uint64_t sequence_unless_given) {
  const size_t dash = text.find('-');
  const auto ms = runtime::number_in(text.substr(0, dash));
  if (!ms) return std::nullopt;
  if (dash == std::string_view::npos) return StreamId{*ms, sequence_unless_given};
  const auto sequence = runtime::number_in(text.substr(dash + 1));
  if (!sequence) return std::nullopt;
  return StreamId{*ms, *sequence};
}

std::optional<StreamId> stream_id_argument(CommandContext& context, size_t index) {
  const auto id = parse_stream_id(context.args[index]);
  if (!id) context.reply.error(kBadStreamId);
  return id;
}

std::optional<std::vector<StreamId>> stream_id_arguments(CommandContext& context, Args texts) {
  std::vector<StreamId> ids;
  for (const std::string_view text : texts) {
    const auto id = parse_stream_id(text);
    if (!id) return refuse(context, kBadStreamId);
    ids.push_back(*id);
  }
  return ids;
}

std::optional<StreamRange> stream_range_arguments(CommandContext& context, size_t from, size_t to) {
  const auto first = range_end(context, from, true);
  if (!first) return std::nullopt;
  const auto last = range_end(context, to, false);
  if (!last) return std::nullopt;
  return StreamRange{*first, *last};
}

void reply_entry(ReplyWriter& reply, StreamId id, std::string_view fields, size_t more) {
  size_t count = 0;
  for (object::ByteReader in(fields); in.ok() && in.remaining() > 0; ++count) in.sized();
  reply.array(2 + more);
  reply.bulk(stream_id_text(id));
  reply.array(count);
  for (object::ByteReader in(fields); count > 0; --count) reply.bulk(in.sized());
}

// ---- trimming

std::optional<TrimOptions> trim_options(CommandContext& context, bool adds) {
  using By = TrimOptions::By;
  const Args args = context.args;
  TrimOptions options;
  bool limited = false;
  size_t at = 2;
  for (; at < args.size(); ++at) {
    const bool more = at + 1 < args.size();
    const bool by_length = same_name(args[at], "MAXLEN");
    if (adds && args[at] == "*") break;
    if ((by_length || same_name(args[at], "MINID")) && more) {
      if (options.by != By::nothing) {
        return refuse(
            context,
            "ERR syntax error, MAXLEN and MINID options at the same time are not compatible");
      }
      options.by = by_length ? By::length : By::id;
      options.roughly = at + 2 < args.size() && args[at + 1] == "~";
      if (options.roughly || (at + 2 < args.size() && args[at + 1] == "=")) ++at;
      ++at;
      if (by_length) {
        const auto length = not_negative(context, at, "ERR The MAXLEN argument must be >= 0.");
        if (!length) return std::nullopt;
        options.length = static_cast<uint64_t>(*length);
      } else {
        const auto id = stream_id_argument(context, at);
        if (!id) return std::nullopt;
        options.id = *id;
      }
    } else if (same_name(args[at], "LIMIT") && more) {
      const auto limit = not_negative(context, ++at, "ERR The LIMIT argument must be >= 0.");
      if (!limit) return std::nullopt;
      options.limit = static_cast<uint64_t>(*limit);
      limited = true;
    } else if (adds && same_name(args[at], "NOMKSTREAM")) {
      options.makes_stream = false;
    } else if (!options.references && StreamReferences::policy_named(args[at])) {
      options.references = StreamReferences::policy_named(args[at]);
    } else if (adds) {
      const size_t words = idempotency_words(args.subspan(at));
      if (words == 0) break;
      const std::string error = take_idempotency(args.subspan(at, words), options);
      if (!error.empty()) return refuse(context, error);
      at += words - 1;
    } else {
      return refuse(context, kSyntaxError);
    }
  }
  if (limited && options.by == By::nothing) {
    return refuse(context,
                  "ERR syntax error, LIMIT cannot be used without specifying a trimming strategy");
  }
  if (!adds && options.by == By::nothing) {
    return refuse(context, "ERR syntax error, XTRIM must be called with a trimming strategy");
  }
  if (limited && !options.roughly) {
    return refuse(context, "ERR syntax error, LIMIT cannot be used without the special ~ option");
  }
  if (options.roughly && !limited) {
    const uint64_t nodes = kRoughNodes * context.env.settings().stream_node_entries_max;
    options.limit = nodes == 0 ? kRoughLimitMin : std::min(nodes, kRoughLimitMax);
  }
  options.end = at;
  return options;
}

namespace {

// Returns how many entries like this one Redis holds in a node, which is a listpack that begins
// with the field names.
uint64_t node_entries(std::string_view fields, const EngineSettings& settings) {
  constexpr uint64_t kFrameBytes = 7, kNodeBytesMax = uint64_t{1} << 30;
  // Four small integers surround the names: the counts of live entries, deleted entries and fields,
  // and a terminator. So they do the values: the flags, both parts of the id, and the element
  // count.
  constexpr uint64_t kIntegerBytes = 8;
  uint64_t names_bytes = kIntegerBytes, entry_bytes = kIntegerBytes, text_bytes = 0;
  object::ByteReader in(fields);
  for (bool is_name = true; in.remaining() > 0 && in.ok(); is_name = !is_name) {
    const std::string_view text = in.sized();
    text_bytes += text.size();
    (is_name ? names_bytes : entry_bytes) += ListpackWriter::bytes_of(text);
  }
  const uint64_t given = settings.stream_node_bytes_max;
  const uint64_t bytes_max = given == 0 ? kNodeBytesMax : std::min(given, kNodeBytesMax);
  const uint64_t first = kFrameBytes + names_bytes + text_bytes;
  const uint64_t free_bytes = bytes_max - std::min(bytes_max, first);
  const uint64_t fit = free_bytes == 0 ? 1 : 1 + (free_bytes - 1) / entry_bytes;
  const uint64_t most = settings.stream_node_entries_max;
  return most == 0 ? fit : std::min(fit, most);
}

// Returns how many of the oldest `excess` entries lie in whole nodes. REQUIRES: excess > 0.
uint64_t in_whole_nodes(StreamRef& stream, uint64_t length, uint64_t excess,
                        const EngineSettings& settings) {
  if (excess == length) return excess;
  std::string scratch;
  const uint64_t in_node = node_entries(stream.first_fields(scratch), settings);
  const uint64_t gone = stream.entries_added() - length;
  return excess - std::min(excess, (gone + excess) % in_node);
}

// Entries that must stay are skipped, and later ones go in their place. They count against LIMIT.
uint64_t trim_each(StreamRef& stream, const TrimOptions& options, uint64_t excess) {
  StreamReferences references(stream, *options.references);
  uint64_t removed = 0, budget = options.limit == 0 ? UINT64_MAX : options.limit;
  for (std::optional from = StreamId{}; from && removed < excess && budget > 0; --budget) {
    const auto id = stream.first_id(*from);
    if (!id || *id > references.last_deletable()) break;
    if (options.by == TrimOptions::By::id && *id >= options.id) break;
    if (references.release(*id) && stream.erase(*id)) ++removed;
    from = id->next();
  }
  return removed;
}

}  // namespace

uint64_t trim(StreamRef& stream, const TrimOptions& options, const EngineSettings& settings) {
  using By = TrimOptions::By;
  if (options.by == By::nothing || !stream.exists()) return 0;
  const uint64_t length = stream.length();
  uint64_t excess =
      options.by == By::id ? stream.rank(options.id) : length - std::min(length, options.length);
  if (options.limit != 0) excess = std::min(excess, options.limit);
  if (excess == 0) return 0;
  if (options.references && options.references != StreamReferences::Policy::keep) {
    return trim_each(stream, options, excess);
  }
  if (options.roughly) excess = in_whole_nodes(stream, length, excess, settings);
  if (excess > 0) stream.remove_first(excess);
  return excess;
}

}  // namespace quorate::redis
