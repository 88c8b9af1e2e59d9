// DYN.EVENTS, which reads this node's copy of the cluster's event log.
#include <vector>

#include "quorate/engine/arguments.h"
#include "quorate/engine/ask_control.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/protocol/table/spec_parts.h"

namespace quorate::redis {
namespace {

constexpr int64_t kEventsDefault = 100;

void reply_events(ReplyWriter& reply, const std::vector<runtime::Event>& events) {
  reply.array(events.size());
  for (const runtime::Event& event : events) {
    reply.map(6);
    write_number(reply, "time-ms", event.time_ms);
    write_text(reply, "node", event.node);
    write_text(reply, "kind", runtime::name_of(event.kind));
    write_text(reply, "severity", runtime::name_of(event.severity));
    write_text(reply, "text", event.text);
    write_number(reply, "outage-ms", event.outage_ms);
  }
}

void dyn_events_command(CommandContext& context) {
  if (context.args.size() > 2) return context.reply.error(kSyntaxError);
  const auto count = context.args.size() == 2 ? integer_argument(context, 1) : kEventsDefault;
  if (!count) return;
  if (*count < 1) return context.reply.error("ERR count must be positive");
  ask_control(
      context,
      [count](ServerControl& control) { return control.events(static_cast<size_t>(*count)); },
      reply_events);
}

// ---- the table's entries

constexpr CommandSpec kEventCommands[] = {
    CommandSpec("dyn.events", -1,
                command_flag::kAdmin | command_flag::kLoading | command_flag::kStale |
                    command_flag::kNoScript | command_flag::kNoMulti,
                {}, &dyn_events_command, "count:integer?", "0.14.0", "O(N) for N events",
                "Lists what has happened in the cluster, the newest event first.",
                {.tips = kNondeterministicTips}),
};

}  // namespace

void register_event_commands(CommandTable& table) {
  table.add(command_group::kDynamo, 0, kEventCommands);
}

}  // namespace quorate::redis
