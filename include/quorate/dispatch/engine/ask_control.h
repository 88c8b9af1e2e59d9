// Commands about the process as a whole, which the control thread answers.
//
// Thread: the shard's.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <utility>

#include "quorate/dispatch/engine/command_context.h"
#include "quorate/dispatch/engine/server_control.h"
#include "quorate/dispatch/engine/shard_engine.h"
#include "quorate/protocol/resp/reply_writer.h"

namespace quorate::redis {

// Runs ask(control) on the control thread and reply(writer, what it returned) here.
template <class Ask, class Reply>
void ask_control(ShardEngine& engine, Finish finish, Ask ask, Reply reply) {
  ServerControl& control = engine.control();
  control.executor().post([&control, &loop = engine.loop(), ask = std::move(ask),
                           reply = std::move(reply), finish = std::move(finish)]() mutable {
    loop.post(
        [answer = ask(control), reply = std::move(reply), finish = std::move(finish)]() mutable {
          finish([&](ReplyWriter& to) { reply(to, answer); });
        });
  });
}

template <class Ask, class Reply>
void ask_control(CommandContext& context, Ask ask, Reply reply) {
  ask_control(context.engine, context.defer(), std::move(ask), std::move(reply));
}

// For an answer that is OK or an error.
inline void reply_status(ReplyWriter& reply, const runtime::Status& status) {
  status ? reply.ok() : reply.error("ERR " + status.error().message);
}

// Changes settings of the cluster, on this node; `change` runs on the control thread. When `done`
// is called here every shard has taken the change.
inline void change_settings(ShardEngine& engine, SettingsChange change, SettingsChanged done) {
  engine.control().executor().post(
      [&engine, change = std::move(change), done = std::move(done)]() mutable {
        auto back = [&engine, done = std::move(done)](runtime::Status status) mutable {
          engine.loop().post([&engine, status = std::move(status),
                              done = std::make_shared<SettingsChanged>(std::move(done))] {
            // It was on its way there before.
            engine.on_every_shard<bool>([](ShardEngine&) { return true; },
                                        [done, status](const auto&) { (*done)(status); });
          });
        };
        engine.control().cluster().change_settings(change, std::move(back));
      });
}

// Does it on every shard, then answers OK.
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
