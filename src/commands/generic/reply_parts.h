// These functions write the entries and lists of which the replies of many commands consist.
// Thread: that of the reply's buffer.
#pragma once

#include <concepts>
#include <cstdint>
#include <iterator>
#include <string_view>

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

}  // namespace quorate::redis
