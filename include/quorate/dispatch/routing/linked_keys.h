// A command *follows links* if it may need keys whose names are stored in its own keys, as TS.ADD
// needs the destinations of compaction rules (docs/internals/time-series.md, "Linked keys").
//
// Such a command is routed by the keys that it names. If it then needs a key that it cannot use on
// that shard, it changes nothing and replies with kLacksLinks. It runs again in a transaction that
// may use any keys, as a chain of *steps*. A step is the request
//
//   DYN.STEP verb key argument…
//
// or DYN.STEP_RO for a read. The first step has the command's arguments; in a command like TS.MADD
// each key begins its own chain. A step replies with an array: its part of the client's reply as a
// bulk string, and then the arguments of the next steps. Thread: any.
#pragma once

#include <string_view>

#include "quorate/engine/request.h"
#include "quorate/protocol/resp/error_reply.h"

namespace quorate::redis {

inline bool follows_links(const Request& request) {
  return request.spec->follows_links != nullptr && request.spec->follows_links(request.args);
}

// Whether the request might reply with kLacksLinks, the internal error that makes it run again as a
// transaction. That happens if it needs a key that it does not name, such as the destination of a
// compaction rule, or if it moves or copies a large value.
inline bool may_lack_links(const Request& request) {
  return request.spec->follows_links != nullptr || request.spec->transfers_value ||
         request.spec->code == CommandCode::dyn_exec;
}

inline bool lacks_links(const Request& request, std::string_view reply) {
  return may_lack_links(request) && code_in_reply(reply) == ErrorCode::lacks_links;
}

}  // namespace quorate::redis
