#include "commands/admin/pause_commands.h"

#include <algorithm>
#include <functional>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "quorate/dispatch/routing/node_requests.h"
#include "quorate/dispatch/routing/shared_definitions.h"
#include "quorate/engine/ask_shards.h"
#include "quorate/engine/shard_engine.h"
#include "quorate/object/counter.h"
#include "quorate/psync/master/stream_requests.h"
#include "quorate/session/request_drain.h"

namespace quorate::redis {
namespace {

using runtime::Async;
using PauseFailure = std::optional<std::string>;
// Does a shard's part, and reports whether its writes have drained.
using PauseStep = std::function<void(ShardEngine&, Continuation<bool>)>;

// Runs `step` on all shards and, at the same time, `command` on the other nodes unless it is empty.
Async<PauseFailure> run_pause_step(ShardEngine& engine, Args command, PauseStep step) {
  constexpr uint64_t kTimeoutUs = kWriteDrainUs + kNodeResponseTimeoutUs;
  const NodeCalls calls =
      command.empty() ? NodeCalls() : run_admin_command(engine, command, kTimeoutUs);
  const std::vector<bool> drained = co_await ask_shards<bool>(engine, std::move(step));
  const NodeResponses others = co_await calls.all();
  if (std::ranges::contains(drained, false))
    co_return "a write that began before the pause has not ended";
  co_return first_failure(engine, others);
}

// The error for another node has no prefix, because that node puts the reason into its own error.
Async<void> reply_after(Async<PauseFailure> steps, std::string error_prefix, Finish finish) {
  const PauseFailure failure = co_await steps;
  if (failure) co_return finish([&](ReplyWriter& reply) { reply.error(error_prefix + *failure); });
  finish([](ReplyWriter& reply) { reply.ok(); });
}

bool pauses_other_nodes(const CommandContext& context) {
  return context.slots == nullptr && acts_as_one_server(context.env);
}

// Commits a change of the cluster's StoredPause, and then takes `step`, even if the commit has
// failed. Returns the first failure.
Async<PauseFailure> store_pause(ShardEnv& env, TextChange change, Async<PauseFailure> step) {
  const runtime::Channel<runtime::Result<cluster::SharedTexts>> committed;
  commit_texts(env, cluster::TextKind::directive, std::move(change), committed.sender());
  const runtime::Result<cluster::SharedTexts> changes = co_await committed;
  const PauseFailure failure = co_await step;
  co_return changes ? failure : "it is not stored: " + changes.error().message;
}

Async<PauseFailure> flush_streams_after(ShardEngine& engine, Async<PauseFailure> step) {
  const PauseFailure failure = co_await step;
  if (failure) co_return failure;
  const runtime::Channel<PauseFailure> flushed;
  flush_all_streams(engine, engine.sharded<&ShardEngine::outgoing>(), flushed.sender());
  co_return co_await flushed;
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

Async<void> report_drain(ShardEngine& engine, Continuation<bool> drained) {
  drained(co_await drain_writes(engine, engine.sessions()));
}

// Pauses this node's shards, and with `on_other_nodes` those of the others.
Async<PauseFailure> pause_clients(ShardEngine& engine, PauseOrder order) {
  const std::string timeout = std::to_string(order.timeout_ms);
  std::vector<std::string_view> command;
  if (order.on_other_nodes) {
    command = {"client", "pause", timeout, order.only_writes ? "WRITE" : "ALL"};
    if (!order.drains) command.push_back(ClientPause::kWithoutDrain);
  }
  const uint64_t until_ms = engine.loop().clock().wall_ms() + order.timeout_ms;
  const auto pause_shard = [until_ms, order](ShardEngine& each, Continuation<bool> drained) {
    each.sessions().pause().begin(until_ms, order.only_writes);
    if (!order.drains) return drained(true);
    each.coroutines().start(report_drain(each, std::move(drained)));
  };
  co_return co_await run_pause_step(engine, command, pause_shard);
}

void pause_for_query(CommandContext& context) {
  const auto query = object::parse_integer(context.args[3]);
  if (!query) return context.reply.error("ERR syntax error");
  ClientPause& pause = engine_of(context).sessions().pause();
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

  ShardEngine& engine = engine_of(context);
  const PauseOrder order{static_cast<uint64_t>(*timeout_ms), only_writes, drains,
                         pauses_other_nodes(context)};
  Async<PauseFailure> steps = pause_clients(engine, order);
  if (order.on_other_nodes) {
    // The pause is stored first, so that no node can restart without it after its writes have
    // drained.
    const uint64_t now_ms = context.now_ms();
    const StoredPause pause{now_ms + order.timeout_ms, only_writes};
    steps = store_pause(engine, std::bind_back(with_pause, pause, now_ms), std::move(steps));
  }
  if (drains && !by_node && !engine.settings().redirects)
    steps = flush_streams_after(engine, std::move(steps));
  const char* const prefix = by_node ? "" : "UNCERTAIN the pause is incomplete: ";
  engine.coroutines().start(reply_after(std::move(steps), prefix, context.defer()));
}

// A node of 0.14.0 does not delete the StoredPause, so the nodes that get its command do.
void client_unpause_command(CommandContext& context) {
  ShardEngine& engine = engine_of(context);
  const bool on_other_nodes = pauses_other_nodes(context);
  static constexpr std::string_view kCommand[] = {"client", "unpause"};
  const auto unpause_shard = [](ShardEngine& each, Continuation<bool> ended) {
    each.sessions().pause().end();
    ended(true);
  };
  Async<PauseFailure> steps =
      run_pause_step(engine, on_other_nodes ? Args(kCommand) : Args(), unpause_shard);
  if (on_other_nodes || engine.sessions().pause().is_stored())
    steps = store_pause(engine, without_pause, std::move(steps));
  const char* const prefix =
      context.slots != nullptr ? "" : "UNCERTAIN some clients may still be paused: ";
  engine.coroutines().start(reply_after(std::move(steps), prefix, context.defer()));
}

}  // namespace quorate::redis
