// XCFGSET and XIDMPRECORD, which change the deduplication state of idempotent XADDs. Source: the
// replies of Redis 8.8.
#include <algorithm>
#include <fmt/format.h>
#include <string_view>
#include <utility>

#include "quorate/engine/arguments.h"
#include "quorate/engine/read_key.h"
#include "quorate/engine/shard_env.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/protocol/table/spec_parts.h"
#include "quorate/session/internal/propagated_command.h"

#include "types/command_parts.h"
#include "types/stream/stream_options.h"
#include "types/stream/stream_producers.h"
#include "types/stream/stream_type.h"

namespace quorate::redis {
namespace {

// The stream may have expired since its backup, which must not fail a restore.
void apply_producers_patch(CommandContext& context, StreamRef& stream) {
  if (stream.exists() && !StreamProducers::apply_patch(stream, context.args[3]))
    return context.reply.error("ERR the patch is malformed");
  context.reply.ok();
}

void xcfgset_command(CommandContext& context) {
  auto stream = open_as<StreamRef>(context);
  if (!stream) return;
  const Args args = context.args;
  if (args.size() == 4 && args[2] == kIdmpPatchOption)
    return apply_producers_patch(context, *stream);
  if (!stream->exists()) return context.reply.error("ERR no such key");
  if (args.size() == 2) return context.reply.error("ERR At least one parameter must be specified");
  StreamProducers producers(*stream, context.env.settings());
  StreamProducers::Limits limits = producers.limits();
  struct Option {
    std::string_view name, unit;
    int64_t max;
    uint64_t* value;  // This is null once the option has been given.
  };
  Option options[] = {
      {"IDMP-DURATION", "seconds", StreamIdempotency::kDurationMaxS, &limits.duration_s},
      {"IDMP-MAXSIZE", "entries", StreamIdempotency::kRecordsMax, &limits.records_max}};
  for (size_t at = 2; at < args.size(); at += 2) {
    Option* const option = std::ranges::find_if(
        options, [&](const Option& each) { return same_name(args[at], each.name); });
    if (option == std::end(options) || at + 1 == args.size()) {
      return context.reply.error(kSyntaxError);
    }
    if (option->value == nullptr) {
      return context.reply.error(fmt::format("ERR {} specified multiple times", option->name));
    }
    const auto value = integer_argument(context, at + 1);
    if (!value) return;
    if (*value < 1 || *value > option->max) {
      return context.reply.error(fmt::format("ERR {} must be between 1 and {} {}", option->name,
                                             option->max, option->unit));
    }
    *std::exchange(option->value, nullptr) = static_cast<uint64_t>(*value);
  }
  producers.set_limits(limits);
  context.reply.ok();
}

// Redis writes this command when it rewrites its append-only file.
void xidmprecord_command(CommandContext& context) {
  const std::string_view producer = context.args[2], iid = context.args[3];
  const auto id = stream_id_argument(context, 4);
  if (!id) return;
  if (producer.empty()) return context.reply.error("ERR producer ID must be non-empty");
  if (iid.empty()) return context.reply.error("ERR idempotent ID must be non-empty");
  auto stream = open_as<StreamRef>(context);
  if (!stream) return;
  if (!stream->exists()) return context.reply.error("ERR no such key");
  if (!stream->contains(*id)) return context.reply.error("ERR No such message in stream");
  StreamProducers producers(*stream, context.env.settings());
  const auto known = producers.find(producer, iid);
  if (known && known != id) {
    return context.reply.error(
        "ERR IID already exists for this producer with a different stream ID");
  }
  if (!known) producers.add(producer, iid, *id);
  context.reply.ok();
}

// ---- the table's entries

constexpr CommandSpec kStreamProducerCommands[] = {
    CommandSpec("xcfgset", -2, kWrite | kFast, kKeyUpdated, &xcfgset_command,
                "key IDMP-DURATION=idmp-duration:integer? IDMP-MAXSIZE=idmp-maxsize:integer?",
                "8.6.0", "O(M) for M idempotent IDs discarded.",
                "Limits the age and number of the idempotent IDs that a stream remembers."),
    CommandSpec("xidmprecord", 5, kWrite | kDenyOom | kFast | command_flag::kConstantTime,
                kKeyUpdated, &xidmprecord_command, "key pid iid stream-id", "8.6.2", "O(1)",
                "Links a producer's idempotent ID to an entry that is already in the stream."),
};

}  // namespace

ConstList<CommandSpec> stream_producer_commands() { return kStreamProducerCommands; }

}  // namespace quorate::redis
