// These functions write the entries, lists and statuses of which the replies of many commands
// consist. Thread: the shard's.
#pragma once

#include <concepts>
#include <cstdint>
#include <iterator>
#include <string_view>
#include <utility>

#include "quorate/engine/ask_control.h"
#include "quorate/protocol/resp/reply_writer.h"

namespace quorate::redis {

// These two write one entry of a map.
inline void write_text(ReplyWriter& reply, std::string_view name, std::string_view value) {
  reply.bulk(name);
  reply.bulk(value);
}

void write_number(ReplyWriter& reply, std::string_view name, std::integral auto value) {
  reply.bulk(name);
  reply.integer(static_cast<int64_t>(value));
}

void write_text_array(ReplyWriter& reply, const auto& texts) {
  reply.array(texts.size());
  for (const std::string_view text : texts) reply.bulk(text);
}

void write_text_map(ReplyWriter& reply, const auto& entries) {
  reply.map(std::size(entries));
  for (const auto& [name, value] : entries) write_text(reply, name, value);
}

// Changes the cluster's settings, and then replies OK or with the error.
inline void change_and_reply(CommandContext& context, SettingsChange change) {
  change_settings(context.env, std::move(change),
                  [finish = context.defer()](const runtime::Status& status) mutable {
                    finish([&](ReplyWriter& reply) { reply_status(reply, status); });
                  });
}

}  // namespace quorate::redis
