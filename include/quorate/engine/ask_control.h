// These functions let a command run something on the control thread or on all shards, and reply
// afterwards.
//
// Thread: the shard's.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <utility>

#include "quorate/engine/command_context.h"
#include "quorate/engine/server_control.h"
#include "quorate/engine/shard_engine.h"
#include "quorate/protocol/resp/reply_writer.h"

namespace quorate::redis {

// Runs `ask(control)` on the control thread, and then `reply(writer, result)` on this shard.
template <class Ask, class Reply>
void ask_control(ShardEngine& engine, Finish finish, Ask ask, Reply reply) {
  ServerControl& control = engine.control();
  control.executor().post([&control, &loop = engine.loop(), ask = std::move(ask),
                           reply = std::move(reply), finish = std::move(finish)]() mutable {
    loop.post(
        [result = ask(control), reply = std::move(reply), finish = std::move(finish)]() mutable {
          finish([&](ReplyWriter& to) { reply(to, result); });
        });
  });
}

template <class Ask, class Reply>
void ask_control(CommandContext& context, Ask ask, Reply reply) {
  ask_control(context.engine, context.defer(), std::move(ask), std::move(reply));
}

// Replies OK, or with the error.
inline void reply_status(ReplyWriter& reply, const runtime::Status& status) {
  if (status) {
    reply.ok();
  } else {
    reply.error("ERR " + status.error().message);
  }
}

// Changes the cluster's settings on this node. `change` runs on the control thread. `done` is
// called on this shard when all shards have applied the change.
inline void change_settings(ShardEngine& engine, SettingsChange change, SettingsChanged done) {
  engine.control().executor().post(
      [&engine, change = std::move(change), done = std::move(done)]() mutable {
        auto back = [&engine, done = std::move(done)](runtime::Status status) mutable {
          engine.loop().post([&engine, status = std::move(status),
                              done = std::make_shared<SettingsChanged>(std::move(done))] {
            // The new view was posted to the shards before this round trip.
            engine.on_every_shard<bool>([](ShardEngine&) { return true; },
                                        [done, status](const auto&) { (*done)(status); });
          });
        };
        engine.control().cluster().change_settings(change, std::move(back));
      });
}

// Runs `work` on every shard, then replies OK.
inline void do_on_all_shards(CommandContext& context, std::function<void(ShardEngine&)> work) {
  context.engine.on_every_shard<bool>(
      [work = std::move(work)](ShardEngine& engine) {
        work(engine);
        return true;
      },
      [finish = std::make_shared<Finish>(context.defer())](const std::vector<bool>&) {
        (*finish)([](ReplyWriter& reply) { reply.ok(); });
      });
}

}  // namespace quorate::redis
