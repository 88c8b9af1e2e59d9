// What the commands of several types share in parsing arguments and writing replies.
// Thread: the shard's.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string_view>

#include "quorate/engine/command_context.h"

namespace quorate::redis {

// Writes an error reply for a function that returns an optional.
inline std::nullopt_t refuse(CommandContext& context, std::string_view error) {
  context.reply.error(error);
  return std::nullopt;
}

}  // namespace quorate::redis
