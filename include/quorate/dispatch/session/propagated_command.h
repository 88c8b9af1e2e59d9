// A Redis writes some commands to its replicas and to its append-only file in a form that it would
// refuse from a client, or with options that have already taken effect there. This turns them into
// the command that a client would send for the same effect.
//
// Thread: any. Source: t_stream.c and t_string.c of Redis 6.2 to 8.8.
#pragma once

#include <optional>
#include <string_view>
#include <vector>

#include "quorate/protocol/resp/request_parser.h"

namespace quorate::redis {

// This option replaces IDMP, and with an empty iid IDMPAUTO. The master has already decided whether
// the XADD is a duplicate: it propagates a new entry with its id, and a duplicate with "*".
inline constexpr std::string_view kPropagatedIdmp = "DYN.IDMP";

// Returns nothing if the command needs no change. The result views the words of `command`.
std::optional<std::vector<std::string_view>> client_form_of(Args command);

}  // namespace quorate::redis
