// These functions let a command run something on the control thread, and reply afterwards.
//
// Thread: the shard's.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <utility>

#include "quorate/engine/command_context.h"
#include "quorate/engine/server_control.h"
#include "quorate/engine/shard_env.h"
#include "quorate/protocol/resp/reply_writer.h"

namespace quorate::redis {

// Runs `ask(control)` on the control thread, and then `reply(writer, result)` on this shard.
template <class Ask, class Reply>
void ask_control(ShardEnv& env, Finish finish, Ask ask, Reply reply) {
  ServerControl& control = env.control();
  control.executor().post([&control, &loop = env.loop(), ask = std::move(ask),
                           reply = std::move(reply), finish = std::move(finish)]() mutable {
    loop.post(
        [result = ask(control), reply = std::move(reply), finish = std::move(finish)]() mutable {
          finish([&](ReplyWriter& to) { reply(to, result); });
        });
  });
}

template <class Ask, class Reply>
void ask_control(CommandContext& context, Ask ask, Reply reply) {
  ask_control(context.env, context.defer(), std::move(ask), std::move(reply));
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
inline void change_settings(ShardEnv& env, SettingsChange change, SettingsChanged done) {
  env.control().executor().post(
      [&env, change = std::move(change), done = std::move(done)]() mutable {
        auto back = [&env, done = std::move(done)](runtime::Status status) mutable {
          env.loop().post([&env, status = std::move(status),
                           done = std::make_shared<SettingsChanged>(std::move(done))] {
            // The new view was posted to the shards before this round trip.
            env.on_every_shard<bool>([](ShardEnv&) { return true; },
                                     [done, status](const auto&) { (*done)(status); });
          });
        };
        env.control().cluster().change_settings(change, std::move(back));
      });
}

}  // namespace quorate::redis
