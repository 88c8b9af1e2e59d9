#include "commands/admin/pause_commands.h"

#include <algorithm>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "quorate/dispatch/routing/node_requests.h"
#include "quorate/dispatch/routing/shared_definitions.h"
#include "quorate/engine/arguments.h"
#include "quorate/engine/shard_engine.h"
#include "quorate/object/counter.h"
#include "quorate/psync/master/stream_requests.h"
#include "quorate/session/request_drain.h"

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
        kWriteDrainUs + kNodeResponseTimeoutUs);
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

// Commits a change of the cluster's StoredPause, and then takes `step`, even if the commit has
// failed. `done` gets the first failure.
void store_pause(ShardEngine& engine, TextChange change, std::function<void(PauseStepEnded)> step,
                 PauseStepEnded done) {
  commit_texts(engine, cluster::TextKind::directive, std::move(change),
               [step = std::move(step), done = std::move(done)](const auto& changes) {
                 if (changes) return step(done);
                 step([done, reason = changes.error().message](const PauseFailure&) {
                   done("it is not stored: " + reason);
                 });
               });
}

// A second pause can only make the current one longer and stricter.
cluster::SharedTexts with_pause(const cluster::SharedTexts& texts, StoredPause pause,
                                uint64_t now_ms) {
  const auto stored = texts.find(StoredPause::kName);
  const StoredPause before = StoredPause::parse(stored == texts.end() ? "" : stored->second);
  if (before.until_ms > now_ms) {
    pause.until_ms = std::max(pause.until_ms, before.until_ms);
    pause.only_writes = pause.only_writes && before.only_writes;
  }
  return {{StoredPause::kName, pause.text()}};
}

cluster::SharedTexts without_pause(const cluster::SharedTexts& texts) {
  if (!texts.contains(StoredPause::kName)) return {};
  return {{StoredPause::kName, ""}};
}

struct PauseOrder {
  uint64_t timeout_ms = 0;
  bool only_writes = false, drains = false, on_other_nodes = false;
};

runtime::Async<void> report_drain(ShardEngine& engine, ShardEngine::Continuation<bool> drained) {
  drained(co_await drain_writes(engine, engine.sessions()));
}

// Pauses this node's shards, and with `on_other_nodes` those of the others.
void pause_clients(ShardEngine& engine, const PauseOrder& order, PauseStepEnded done) {
  const std::string timeout = std::to_string(order.timeout_ms);
  std::vector<std::string_view> command;
  if (order.on_other_nodes) {
    command = {"client", "pause", timeout, order.only_writes ? "WRITE" : "ALL"};
    if (!order.drains) command.push_back(ClientPause::kWithoutDrain);
  }
  const uint64_t until_ms = engine.loop().clock().wall_ms() + order.timeout_ms;
  const auto pause_shard = [until_ms, order](ShardEngine& each,
                                             ShardEngine::Continuation<bool> drained) {
    each.sessions().pause().begin(until_ms, order.only_writes);
    if (!order.drains) return drained(true);
    each.coroutines().start(report_drain(each, std::move(drained)));
  };
  run_pause_step(engine, command, pause_shard, std::move(done));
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
  const PauseOrder order{static_cast<uint64_t>(*timeout_ms), only_writes, drains,
                         pauses_other_nodes(context)};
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
  if (!order.on_other_nodes) return pause_clients(engine, order, std::move(done));
  // The pause is stored first, so that no node can restart without it after its writes have
  // drained.
  const uint64_t now_ms = context.now_ms();
  const StoredPause pause{now_ms + order.timeout_ms, only_writes};
  store_pause(
      engine,
      [pause, now_ms](const cluster::SharedTexts& texts) {
        return with_pause(texts, pause, now_ms);
      },
      std::bind_front(pause_clients, std::ref(engine), order), std::move(done));
}

// A node of 0.14.0 does not delete the StoredPause, so the nodes that get its command do.
void client_unpause_command(CommandContext& context) {
  ShardEngine& engine = context.engine;
  const bool on_other_nodes = pauses_other_nodes(context);
  const auto unpause = [&engine, on_other_nodes](PauseStepEnded done) {
    constexpr std::string_view kCommand[] = {"client", "unpause"};
    const auto unpause_shard = [](ShardEngine& each, ShardEngine::Continuation<bool> ended) {
      each.sessions().pause().end();
      ended(true);
    };
    run_pause_step(engine, on_other_nodes ? Args(kCommand) : Args(), unpause_shard,
                   std::move(done));
  };
  PauseStepEnded done = pause_reply(context, "UNCERTAIN some clients may still be paused: ");
  if (!on_other_nodes && !engine.sessions().pause().is_stored()) return unpause(std::move(done));
  store_pause(engine, without_pause, unpause, std::move(done));
}

}  // namespace quorate::redis
