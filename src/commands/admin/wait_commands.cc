// WAIT, WAITAOF and DYN.WAIT. Source: Redis 7.2 replication.c (waitCommand, waitaofCommand) and
// timeout.c.
#include <algorithm>
#include <limits>
#include <memory>
#include <optional>
#include <utility>

#include "quorate/dispatch/routing/node_requests.h"
#include "quorate/dispatch/routing/request_copies.h"
#include "quorate/engine/arguments.h"
#include "quorate/engine/ask_shards.h"
#include "quorate/engine/cluster_replies.h"
#include "quorate/engine/shard_engine.h"
#include "quorate/engine/spec_forms.h"
#include "quorate/object/counter.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/protocol/table/spec_parts.h"
#include "quorate/regions/shard_regions.h"
#include "quorate/session/wait_request.h"

namespace quorate::redis {
namespace {

std::optional<uint64_t> milliseconds_argument(CommandContext& context, size_t index) {
  const auto timeout =
      integer_argument(context, index, "ERR timeout is not an integer or out of range");
  if (!timeout) return std::nullopt;
  if (*timeout < 0) {
    return refuse(context, "ERR timeout is negative");
  }
  const int64_t now = static_cast<int64_t>(context.now_ms());
  if (*timeout > std::numeric_limits<int64_t>::max() - now) {
    return refuse(context, "ERR timeout is out of range");
  }
  return static_cast<uint64_t>(*timeout);
}

bool may_wait(const CommandContext& context) {
  return context.make_deferred && context.client != nullptr && context.client->id != 0 &&
         context.transaction == nullptr;
}

// Ends when everything that the shard has written so far is synced to disk.
void sync_shard(ShardEnv& shard, Continuation<bool> done) {
  shard.scheduler().when_synced([done = std::move(done)]() mutable { done(true); });
}

// Every node syncs, so there is no need to know which nodes store the client's writes.
runtime::Async<void> sync_all(ShardEnv& env, const Request& request, unsigned copies,
                              Finish finish) {
  constexpr uint64_t kSyncUs = 5'000'000;
  // The copies are those of healthy nodes, so only such a node can fail to sync one.
  const cluster::ClusterView& view = env.cluster().view();
  auto unsynced =
      static_cast<int64_t>(view.healthy_members() - (view.is_healthy(view.self_id()) ? 1 : 0));
  const NodeCalls calls = run_on_other_nodes(env, request, kSyncUs);
  co_await ask_shards<bool>(env, sync_shard);
  const NodeResponses others = co_await calls.all();
  unsynced -=
      std::ranges::count_if(others, [](const auto& other) { return other.body.has_value(); });
  finish([&](ReplyWriter& reply) {
    reply.array(2);
    reply.integer(1);
    reply.integer(copies - std::clamp<int64_t>(unsynced, 0, copies));
  });
}

WaitRequest::Ended reply_with_count(CommandContext& context) {
  return [finish = context.defer()](std::optional<unsigned> count) mutable {
    finish([&](ReplyWriter& reply) {
      if (count) {
        reply.integer(*count);
      } else {
        reply.error(kUnblocked);
      }
    });
  };
}

void wait_command(CommandContext& context) {
  const auto wanted = integer_argument(context, 1);
  if (!wanted) return;
  const auto timeout_ms = milliseconds_argument(context, 2);
  if (!timeout_ms) return;
  if (!may_wait(context)) {
    return context.reply.integer(WaitRequest::healthy_replicas(engine_of(context)));
  }
  if (!context.env.clustered() && *wanted <= 0) return context.reply.integer(0);
  WaitRequest::start(context.env, engine_of(context).sessions(), *context.client, *wanted,
                     *timeout_ms, reply_with_count(context));
}

void dyn_wait_command(CommandContext& context) {
  const auto wanted = integer_argument(context, 1);
  const auto timeout_ms = wanted ? milliseconds_argument(context, 2) : std::nullopt;
  if (!timeout_ms) return;
  ShardRegions* const regions = engine_of(context).regions();
  if (!may_wait(context) || regions == nullptr) return context.reply.integer(0);
  regions->wait(*context.client, *wanted, *timeout_ms, reply_with_count(context));
}

void waitaof_command(CommandContext& context) {
  if (context.slots != nullptr) {  // The request comes from another node.
    return reply_from_shards<bool, ShardEngine>(
        context, sync_shard, [](ReplyWriter& reply, const auto&) { reply.integer(1); });
  }
  const auto here = integer_argument(context, 1);
  if (!here) return;
  if (*here < 0 || *here > 1) {
    return context.reply.error("ERR value is out of range, value must between 0 and 1");
  }
  const auto wanted = object::parse_integer(context.args[2]);
  if (!wanted || *wanted < 0) {
    return context.reply.error("ERR value is out of range, must be positive");
  }
  const auto timeout_ms = milliseconds_argument(context, 3);
  if (!timeout_ms) return;
  const bool is_persistent = context.env.store().shape().is_persistent;
  if (!is_persistent && (*here != 0 || *wanted != 0)) {
    return context.reply.error("ERR WAITAOF needs a disk, and this node has 'persistence no'");
  }
  if (!may_wait(context) || !is_persistent) {
    context.reply.array(2);
    context.reply.integer(0);
    return context.reply.integer(0);
  }
  const auto copies = std::make_shared<RequestCopies>(context.request());
  auto ended = [&engine = engine_of(context), copies,
                finish = context.defer()](std::optional<unsigned> replicas) mutable {
    if (!replicas) return finish([](ReplyWriter& reply) { reply.error(kUnblocked); });
    engine.coroutines().start(sync_all(engine, copies->request(0), *replicas, std::move(finish)));
  };
  if (!context.env.clustered() && *wanted == 0) return ended(0);
  WaitRequest::start(context.env, engine_of(context).sessions(), *context.client, *wanted,
                     *timeout_ms, std::move(ended));
}

// ---- the table's entries

constexpr CommandSpec kWaitCommands[] = {
    CommandSpec("wait", 3, kBlocking | kConstantTime, {}, &wait_command,
                "numreplicas:integer timeout:integer", "3.0.0", "O(1)",
                "Waits for a number of replicas to have this connection's writes.",
                {.categories = acl_category::kConnection, .tips = kLeastOfAllShardsTips}),
    CommandSpec("waitaof", 4, kBlocking | kConstantTime, {}, &waitaof_command,
                "numlocal:integer numreplicas:integer timeout:integer", "7.2.0", "O(1)",
                "Waits for this connection's writes to be synced to disk, here and on replicas.",
                {.categories = acl_category::kConnection,
                 .tips = kLeastOfAllShardsTips,
                 .everywhere = true}),
};

constexpr CommandSpec kRegionWaitCommands[] = {
    CommandSpec("dyn.wait", 3, kBlocking | command_flag::kNoScript | command_flag::kNoMulti, {},
                &dyn_wait_command, "numregions:integer timeout:integer", "0.12.1",
                "O(N) for N members",
                "Blocks until other regions have all preceding writes of the connection."),
};

}  // namespace

void register_wait_commands(CommandTable& table) {
  table.add(command_group::kGeneric, acl_category::kKeyspace, kWaitCommands);
  table.add(command_group::kDynamo, acl_category::kConnection, kRegionWaitCommands);
}

}  // namespace quorate::redis
