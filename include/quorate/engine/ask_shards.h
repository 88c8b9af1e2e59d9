// These functions run `ask` on every shard of this node, and provide the results in the order of
// the shards. `ask(shard)` returns its result. If the work ends later, it has the form
// `ask(shard, continuation)`.
//
// Thread: the shard's.
#pragma once

#include <concepts>
#include <memory>
#include <utility>
#include <vector>

#include "quorate/engine/command_context.h"
#include "quorate/engine/shard_engine.h"
#include "quorate/runtime/async.h"

namespace quorate::redis {

template <class Result>
void ask_shards(ShardEngine& engine, auto ask, auto done) {
  if constexpr (std::invocable<decltype(ask), ShardEngine&>) {
    engine.on_every_shard<Result>(std::move(ask), std::move(done));
  } else {
    engine.on_every_shard_async<Result>(std::move(ask), std::move(done));
  }
}

template <class Result>
runtime::Async<std::vector<Result>> ask_shards(ShardEngine& engine, auto ask) {
  const runtime::Channel<std::vector<Result>> results;
  ask_shards<Result>(engine, std::move(ask), results.sender());
  co_return co_await results;
}

// Defers the command's reply, which `reply(writer, results)` then writes.
template <class Result>
void reply_from_shards(CommandContext& context, auto ask, auto reply) {
  auto done = [reply = std::move(reply),
               finish = std::make_shared<Finish>(context.defer())](std::vector<Result> results) {
    (*finish)([&](ReplyWriter& writer) { reply(writer, results); });
  };
  ask_shards<Result>(context.engine, std::move(ask), std::move(done));
}

}  // namespace quorate::redis
