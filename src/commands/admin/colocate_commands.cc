// DYN.COLOCATE adds, lists and removes colocation rules (docs/using/colocation.md).
#include <string>
#include <utility>
#include <vector>

#include "quorate/dispatch/colocation/rule_changes.h"
#include "quorate/dispatch/routing/client_events.h"
#include "quorate/engine/arguments.h"
#include "quorate/engine/shard_engine.h"
#include "quorate/protocol/resp/error_reply.h"
#include "quorate/protocol/resp/quoted_text.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/runtime/events.h"

namespace quorate::redis {
namespace {

runtime::Async<void> change_rules(ShardEngine& engine, RuleChanges::Edit edit, std::string event,
                                  Finish finish) {
  co_await runtime::yield(engine.loop());
  const runtime::Status status = co_await engine.rule_changes().change(std::move(edit));
  if (status) {
    runtime::report_event(
        {runtime::EventKind::configuration, runtime::Severity::notice, std::move(event)});
  }
  finish([&](ReplyWriter& reply) {
    if (!status) return reply.error(error_text(status.error()));
    reply.ok();
  });
}

void dyn_colocate_command(CommandContext& context) {
  const Args args = context.args;
  ShardEngine& engine = engine_of(context);
  if (same_name(args[1], "LIST") && args.size() == 2) {
    const cluster::Colocation& state = engine.placement().state();
    const auto& rules =
        (state.stage == cluster::Colocation::Stage::closed ? state.rules : state.next_rules).all();
    write_text_array(context.reply, rules);
    return;
  }
  const bool adds = same_name(args[1], "ADD");
  if (args.size() == 2 || (!adds && !same_name(args[1], "REMOVE")))
    return context.reply.error(kSyntaxError);
  if (adds && engine.settings().redirects) {
    return context.reply.error(
        "ERR 'cluster-enabled yes' excludes colocation rules: use hash tags");
  }
  auto edit = [adds, words = std::vector<std::string>(args.begin() + 2, args.end())](
                  const cluster::ColocationRules& rules) {
    return adds ? rules.with(words) : rules.without(words);
  };
  std::string event = "The colocation rules";
  for (const std::string_view rule : args.subspan(2)) event += " " + redis::quoted(rule);
  event += (adds ? " were added by " : " were removed by ") + sender_text(context.client);
  engine.coroutines().start(
      change_rules(engine, std::move(edit), std::move(event), context.defer()));
}

// ---- the table's entries

constexpr CommandSpec kColocateCommands[] = {
    CommandSpec("dyn.colocate", -2,
                command_flag::kAdmin | command_flag::kNoScript | command_flag::kNoMulti |
                    command_flag::kUsesAllDatabases,
                {}, &dyn_colocate_command, "action<ADD|REMOVE|LIST> rule?*", "0.14.0",
                "O(N) for N keys in database 0, in slices; LIST is O(1)",
                "Adds, removes or lists the rules that keep related keys in one slot."),
};

}  // namespace

void register_colocate_commands(CommandTable& table) {
  table.add(command_group::kDynamo, 0, kColocateCommands);
}

}  // namespace quorate::redis
