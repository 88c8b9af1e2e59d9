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
#include "quorate/engine/shard_env.h"
#include "quorate/runtime/async.h"

namespace quorate::redis {

template <class Result, class Env>
void ask_shards(Env& env, auto ask, auto done) {
  if constexpr (std::invocable<decltype(ask), Env&>) {
    env.template on_every_shard<Result>(std::move(ask), std::move(done));
  } else {
    env.template on_every_shard_async<Result>(std::move(ask), std::move(done));
  }
}

template <class Result>
runtime::Async<std::vector<Result>> ask_shards(auto& env, auto ask) {
  const runtime::Channel<std::vector<Result>> results;
  ask_shards<Result>(env, std::move(ask), results.sender());
  co_return co_await results;
}

// Defers the command's reply, which `reply(writer, results)` then writes. `ask` gets the
// shard as an `Env`.
template <class Result, class Env = ShardEnv>
void reply_from_shards(CommandContext& context, auto ask, auto reply) {
  auto done = [reply = std::move(reply),
               finish = std::make_shared<Finish>(context.defer())](std::vector<Result> results) {
    (*finish)([&](ReplyWriter& writer) { reply(writer, results); });
  };
  ask_shards<Result>(static_cast<Env&>(context.env), std::move(ask), std::move(done));
}

// Runs `work` on every shard, then replies OK.
template <class Env>
void do_on_all_shards(CommandContext& context, auto work) {
  const auto ask = [work](Env& env) {
    work(env);
    return true;
  };
  reply_from_shards<bool, Env>(context, ask, [](ReplyWriter& reply, const auto&) { reply.ok(); });
}

}  // namespace quorate::redis
