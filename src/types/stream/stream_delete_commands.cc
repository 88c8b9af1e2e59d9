// The commands that delete entries of a stream by their ids.
#include <algorithm>
#include <optional>
#include <utility>

#include "quorate/engine/arguments.h"
#include "quorate/engine/read_key.h"
#include "quorate/protocol/table/spec_parts.h"

#include "types/command_parts.h"
#include "types/stream/stream_options.h"
#include "types/stream/stream_type.h"

namespace quorate::redis {
namespace {

// The replies of XDELEX and XACKDEL for one id.
enum class Deletion : int8_t { not_found = -1, deleted = 1, still_referenced = 2 };

struct DeleteOptions {
  StreamReferences::Policy policy = StreamReferences::Policy::keep;
  Args ids;
};

// Parses the options from `at` on. Returns nothing after writing an error reply.
std::optional<DeleteOptions> delete_options(CommandContext& context, size_t at) {
  const Args args = context.args;
  DeleteOptions options;
  for (bool has_policy = false; at < args.size(); ++at) {
    if (const auto policy = StreamReferences::policy_named(args[at]); policy && !has_policy) {
      options.policy = *policy;
      has_policy = true;
      continue;
    }
    if (!same_name(args[at], "IDS") || at + 1 == args.size()) return refuse(context, kSyntaxError);
    const int64_t count = object::parse_integer(args[++at]).value_or(0);
    if (count < 1) return refuse(context, "ERR Number of IDs must be a positive integer");
    if (std::cmp_greater_equal(count, args.size() - at)) {
      return refuse(context, "ERR The `numids` parameter must match the number of arguments");
    }
    options.ids = args.subspan(at + 1, static_cast<size_t>(count));
    at += options.ids.size();
  }
  return options;
}

void note_deleted(StreamRef& stream, StreamId highest) {
  if (highest == StreamId{}) return;
  StreamHead head = stream.head();
  if (highest <= head.max_deleted_id) return;
  head.max_deleted_id = highest;
  stream.set_head(head);
}

void xdel_command(CommandContext& context) {
  const auto ids = stream_id_arguments(context, context.args.subspan(2));
  auto stream = ids ? open_as<StreamRef>(context) : std::nullopt;
  if (!stream) return;
  int64_t removed = 0;
  StreamId highest;
  for (const StreamId id : *ids) {
    if (!stream->erase(id)) continue;
    ++removed;
    highest = std::max(highest, id);
  }
  note_deleted(*stream, highest);
  context.reply.integer(removed);
}

// With a group, each entry must be pending in it, and is acknowledged first.
void delete_entries(CommandContext& context, std::optional<std::string_view> group) {
  auto stream = open_as<StreamRef>(context);
  const auto options = stream ? delete_options(context, group ? 3 : 2) : std::nullopt;
  if (!options) return;
  const auto reply = [&context](Deletion result) {
    context.reply.integer(std::to_underlying(result));
  };
  if (!stream->exists() || (group && !stream->group(*group))) {
    context.reply.array(options->ids.size());
    for (size_t i = 0; i < options->ids.size(); ++i) reply(Deletion::not_found);
    return;
  }
  const auto ids = stream_id_arguments(context, options->ids);
  if (!ids) return;
  StreamReferences references(*stream, options->policy);
  StreamId highest;
  context.reply.array(ids->size());
  for (const StreamId id : *ids) {
    if (group && !stream->remove_delivery(*group, id)) {
      reply(Deletion::not_found);
    } else if (!references.release(id)) {
      reply(Deletion::still_referenced);
    } else {
      const bool existed = stream->erase(id);
      if (existed) highest = std::max(highest, id);
      reply(existed || group ? Deletion::deleted : Deletion::not_found);
    }
  }
  note_deleted(*stream, highest);
}

void xdelex_command(CommandContext& context) { delete_entries(context, std::nullopt); }
void xackdel_command(CommandContext& context) { delete_entries(context, context.args[2]); }

// ---- the table's entries

constexpr Bits kEntryDeletionFlags =
    command_flag::kWrite | command_flag::kFast | command_flag::kConstantTime;

constexpr KeySpec kXackdelKeys[] = {
    {.flags = key_flag::kRw | key_flag::kUpdate | key_flag::kDelete}};

constexpr CommandSpec kStreamDeleteCommands[] = {
    CommandSpec("xackdel", -6, kEntryDeletionFlags, kXackdelKeys, &xackdel_command,
                "key group condition<KEEPREF|DELREF|ACKED>? IDS=ids(numids:integer id*)", "8.2.0",
                "O(1) B+ tree operations per ID and consumer group.",
                "Marks pending entries as processed by a group and erases them from the stream."),
    CommandSpec("xdel", -3, kEntryDeletionFlags, kKeyDeletedFrom, &xdel_command, "key id*", "5.0.0",
                "O(1) B+ tree deletions per ID.",
                "Erases stream entries by ID and reports how many existed."),
    CommandSpec(
        "xdelex", -5, kEntryDeletionFlags, kKeyDeletedFrom, &xdelex_command,
        "key condition<KEEPREF|DELREF|ACKED>? IDS=ids(numids:integer id*)", "8.2.0",
        "O(1) B+ tree operations per ID and consumer group.",
        "Erases stream entries by ID, with a policy for those that groups still reference."),
};

}  // namespace

ConstList<CommandSpec> stream_delete_commands() { return kStreamDeleteCommands; }

}  // namespace quorate::redis
