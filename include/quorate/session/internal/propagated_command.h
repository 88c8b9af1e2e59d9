// A Redis writes some commands to its replicas and to its append-only file in a form that it would
// refuse from a client, or with options that have already taken effect there. These functions turn
// such a command into the one that a client would send for the same effect.
//
// Thread: any. Source: t_stream.c and t_string.c of Redis 6.2 to 8.8.
#pragma once

#include <optional>
#include <string_view>
#include <vector>

#include "quorate/protocol/resp/request_parser.h"
#include "quorate/rdb/server_kind.h"

namespace quorate::redis {

// In a propagated XADD this option replaces IDMP, or IDMPAUTO if its idempotent ID is empty. The
// master has already decided whether the XADD is a duplicate: it propagates a new entry with its
// id, and a duplicate with "*".
inline constexpr std::string_view kPropagatedIdmp = "DYN.IDMP";
// Backups carry the idempotent IDs of a stream as patches. With this option XINFO STREAM returns
// the patches for the whole state, and XCFGSET applies one.
inline constexpr std::string_view kIdmpPatchOption = "DYN.PATCH";

// These options are appended to a propagated JSON command, so that it has the effect that it had on
// the other server.
inline constexpr std::string_view kPropagatedByValkey = "DYN.VALKEY";
inline constexpr std::string_view kKeepsEmptyDocument = "DYN.KEEP";
// A command that a Redis may lack is wrapped in this script, as its arguments, so that it causes no
// error there. Backups and the transactions of the replication stream use it.
inline constexpr std::string_view kOptionalCommandScript = "redis.pcall(unpack(ARGV))";

// Returns the rewritten command, which points into `command`, or nothing if it needs no change.
std::optional<std::vector<std::string_view>> client_form_of(Args command,
                                                            ServerKind origin = ServerKind::redis);
// Whether the command may change other values in Quorate than it did on the `origin` server. It
// must then be left out.
bool has_other_meaning(Args command, ServerKind origin);
// Whether the error may be ignored, because the propagated command has changed nothing on the other
// server either.
bool is_harmless_refusal(std::string_view error);

}  // namespace quorate::redis
