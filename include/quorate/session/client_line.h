// Formats a client as CLIENT LIST, CLIENT INFO and ACL LOG show it.
//
// Thread: the session's shard. Source: Redis 7.2 networking.c.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "quorate/session/session.h"

namespace quorate::redis {

// Returns the client's line for CLIENT LIST, which ends with a newline.
std::string client_line(const ShardEnv& env, const Session& session, uint64_t now_ms);
std::string client_flags(const Session& session);
// Returns the name of the client's ACL user.
std::string_view user_name_of(const ClientState& client);

}  // namespace quorate::redis
