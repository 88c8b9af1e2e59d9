// What is wrong with a request before it runs, in Redis's words. Thread: the shard's.
#pragma once

#include <string>

#include "quorate/dispatch/engine/client_state.h"
#include "quorate/dispatch/engine/request.h"
#include "quorate/protocol/resp/reply_writer.h"

namespace quorate::redis {

class ShardEngine;

// Whether this is a line of an HTTP request. Who sends one may be a browser that a web page uses to
// reach the server; what follows in its body must not run (cross protocol scripting).
bool is_http(Args args);

// Of writes while the cluster follows a master.
inline constexpr std::string_view kReadOnlyReplica =
    "READONLY You can't write against a read only replica.";

// True if the request may run; otherwise the error is written.
bool check_request(const Request& request, const ClientState& client, ShardEngine& engine,
                   ReplyWriter& reply);

// That a key could not be brought, and why.
inline std::string unread_text(const runtime::Error& error) {
  return "ERR the key could not be read from disk: " + error.message;
}
// That a script runs for long, and which command ends it.
inline std::string busy_text(std::string_view killer) {
  return "BUSY Redis is busy running a script. You can only call " + std::string(killer) +
         " or SHUTDOWN NOSAVE.";
}
// Why writes are refused, from the store's reason.
inline std::string misconf_text(const std::string& reason) {
  return "MISCONF Errors writing to the AOF file: " + reason;
}

}  // namespace quorate::redis
