// Replies to a command that changes the cluster's settings. Thread: the shard's.
#pragma once

#include <utility>

#include "quorate/engine/ask_control.h"
#include "quorate/protocol/resp/reply_writer.h"

namespace quorate::redis {

// Changes the cluster's settings, and then replies OK or with the error.
inline void change_and_reply(CommandContext& context, SettingsChange change) {
  change_settings(context.env, std::move(change),
                  [finish = context.defer()](const runtime::Status& status) mutable {
                    finish([&](ReplyWriter& reply) { reply_status(reply, status); });
                  });
}

}  // namespace quorate::redis
