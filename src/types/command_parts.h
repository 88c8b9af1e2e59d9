// What the commands of several types share: parts of their parsers and replies, and whole handlers.
// Thread: the shard's.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string_view>

#include "quorate/engine/command_context.h"
#include "quorate/engine/read_key.h"
#include "quorate/engine/spec_forms.h"
#include "quorate/protocol/table/command_table.h"

namespace quorate::redis {

// Returns the position of the word among the names, as a value of the enum with the same order.
template <class Enum, size_t N>
std::optional<Enum> keyword_among(std::string_view word, const std::string_view (&names)[N]) {
  for (size_t i = 0; i < N; ++i) {
    if (same_name(word, names[i])) return static_cast<Enum>(i);
  }
  return std::nullopt;
}

// Begins a map in RESP3. In RESP2 it begins an array, in which each entry is one element.
inline void reply_map_or_array(ReplyWriter& reply, size_t entries) {
  if (reply.resp3()) return reply.map(entries);
  reply.array(entries);
}

// Writes an entry of a map, with the name as a simple string.
inline void reply_named_number(ReplyWriter& reply, std::string_view name, uint64_t number) {
  reply.simple(name);
  reply.integer(static_cast<int64_t>(number));
}

// Runs LLEN, SCARD, ZCARD or VCARD.
template <class Ref>
void size_command(CommandContext& context) {
  const auto collection = read_as<Ref>(context);
  if (collection) context.reply.integer(static_cast<int64_t>(collection->size()));
}

// Runs HDEL, SREM or ZREM.
template <class Ref>
void remove_command(CommandContext& context) {
  auto collection = open_as<Ref>(context);
  if (!collection) return;
  int64_t removed = 0;
  for (const std::string_view name : context.args.subspan(2)) {
    removed += collection->remove(name) ? 1 : 0;
  }
  context.reply.integer(removed);
}

}  // namespace quorate::redis
