#include "commands/admin/pause_commands.h"

#include <algorithm>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "quorate/dispatch/routing/node_requests.h"
#include "quorate/engine/arguments.h"
#include "quorate/engine/shard_engine.h"
#include "quorate/object/counter.h"
#include "quorate/psync/master/stream_requests.h"
#include "quorate/session/session_table.h"

namespace quorate::redis {
namespace {

using PauseFailure = std::optional<std::string>;
using PauseStepEnded = std::function<void(PauseFailure)>;
// Does a shard's part, and reports whether its writes have drained.
using PauseStep = std::function<void(ShardEngine&, ShardEngine::Continuation<bool>)>;

// Runs `step` on all shards and, at the same time, `command` on the other nodes unless it is empty.
void run_pause_step(ShardEngine& engine, Args command, const PauseStep& step, PauseStepEnded done) {
  struct Halves {
    PauseStepEnded done;
    PauseFailure failure = {};
    unsigned missing = 2;

    void ended(PauseFailure of_half) {
      if (!failure) failure = std::move(of_half);
      if (--missing == 0) done(failure);
    }
  };
  const auto halves = std::make_shared<Halves>(std::move(done));
  if (command.empty()) {
    halves->ended({});
  } else {
    run_admin_command(
        engine, command,
        [&engine, halves](const auto& others) { halves->ended(first_failure(engine, others)); },
        ClientPause::kDrainTimeoutUs + kNodeResponseTimeoutUs);
  }
  engine.on_every_shard_async<bool>(step, [halves](const std::vector<bool>& drained) {
    const bool all = !std::ranges::contains(drained, false);
    halves->ended(all ? PauseFailure() : "a write that began before the pause has not ended");
  });
}

// Another node gets only the reason, which it puts into its own error.
PauseStepEnded pause_reply(CommandContext& context, std::string_view error_prefix) {
  return [prefix = std::string(context.slots == nullptr ? error_prefix : ""),
          finish = std::make_shared<Finish>(context.defer())](const PauseFailure& failure) {
    (*finish)([&](ReplyWriter& reply) {
      if (failure) {
        reply.error(prefix + *failure);
      } else {
        reply.ok();
      }
    });
  };
}

bool pauses_other_nodes(const CommandContext& context) {
  return context.slots == nullptr && acts_as_one_server(context.engine);
}

void pause_for_query(CommandContext& context) {
  const auto query = object::parse_integer(context.args[3]);
  if (!query) return context.reply.error("ERR syntax error");
  ClientPause& pause = context.engine.sessions().pause();
  pause.set_by_query(*query, context.args[4] == "1", ClientPause::Reach::node);
  context.reply.ok();
}

}  // namespace

void client_pause_command(CommandContext& context) {
  Args args = context.args;
  const bool by_node = context.slots != nullptr;
  if (by_node && args.size() == 5 && args[2] == ClientPause::kByQuery)
    return pause_for_query(context);
  bool drains = context.transaction == nullptr;  // Only commands of a transaction have one.
  if (by_node && args.size() == 5 && args.back() == ClientPause::kWithoutDrain) {
    args = args.first(4);
    drains = false;
  }
  const bool only_writes = args.size() == 4 && same_name(args[3], "WRITE");
  if (args.size() > 4 || (args.size() == 4 && !only_writes && !same_name(args[3], "ALL"))) {
    return context.reply.error("ERR CLIENT PAUSE mode must be WRITE or ALL");
  }
  const auto timeout_ms = object::parse_integer(args[2]);
  if (!timeout_ms) return context.reply.error("ERR timeout is not an integer or out of range");
  if (*timeout_ms < 0) return context.reply.error("ERR timeout is negative");

  ShardEngine& engine = context.engine;
  std::vector<std::string_view> command;
  if (pauses_other_nodes(context)) {
    command = {"client", "pause", args[2], only_writes ? "WRITE" : "ALL"};
    if (!drains) command.push_back(ClientPause::kWithoutDrain);
  }
  PauseStepEnded done = pause_reply(context, "UNCERTAIN the pause is incomplete: ");
  if (drains && !by_node && !engine.settings().redirects) {
    done = [&engine, reply = std::move(done)](const PauseFailure& failure) {
      if (failure) {
        reply(failure);
      } else {
        flush_all_streams(engine, reply);
      }
    };
  }
  const uint64_t until_ms = context.now_ms() + static_cast<uint64_t>(*timeout_ms);
  const ShardEngine* const origin = command.empty() ? nullptr : &engine;
  const auto pause_shard = [until_ms, only_writes, drains, origin](
                               ShardEngine& each, ShardEngine::Continuation<bool> drained) {
    ClientPause& pause = each.sessions().pause();
    pause.begin(until_ms, only_writes);
    if (&each == origin) pause.extend_to_new_nodes();
    if (drains) {
      pause.drain(std::move(drained));
    } else {
      drained(true);
    }
  };
  run_pause_step(engine, command, pause_shard, std::move(done));
}

void client_unpause_command(CommandContext& context) {
  const auto unpause_shard = [](ShardEngine& each, ShardEngine::Continuation<bool> ended) {
    each.sessions().pause().end();
    ended(true);
  };
  run_pause_step(context.engine, pauses_other_nodes(context) ? context.args : Args(), unpause_shard,
                 pause_reply(context, "UNCERTAIN some clients may still be paused: "));
}

}  // namespace quorate::redis
