// Writes the reply of a HELP subcommand. Thread: any. Source: Redis 7.2, addReplyHelp().
#pragma once

#include <span>
#include <string>
#include <string_view>

#include "quorate/protocol/resp/reply_writer.h"

namespace quorate::redis {

// `lines` go between the standard first line and the standard last two. `command` is in upper case.
inline void reply_help(ReplyWriter reply, std::string_view command,
                       std::span<const std::string_view> lines) {
  reply.array(lines.size() + 3);
  reply.simple(std::string(command) + " <subcommand> [<arg> [value] [opt] ...]. Subcommands are:");
  for (const std::string_view line : lines) reply.simple(line);
  reply.simple("HELP");
  reply.simple("    Show this text.");
}

}  // namespace quorate::redis
