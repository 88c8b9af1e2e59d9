// These are the checks that a request must pass before it runs, with Redis's error texts. Thread:
// the shard's.
#pragma once

#include <string>

#include "quorate/engine/client_state.h"
#include "quorate/engine/request.h"
#include "quorate/protocol/resp/error_reply.h"
#include "quorate/protocol/resp/reply_writer.h"

namespace quorate::redis {

class AccessControl;
class ShardEnv;

// Whether this is a line of an HTTP request. The sender may be a browser that a web page uses to
// reach the server (cross protocol scripting), so the body that follows must not run.
bool is_http(Args args);

// Returns true if the request may run. Otherwise it writes the error to `reply`.
bool check_request(const Request& request, const ClientState& client, ShardEnv& env,
                   AccessControl& access, ReplyWriter& reply);

// Returns the error for a request that would write a key which another region owns, or else an
// empty string.
std::string owner_refusal(const Request& request, const ShardEnv& env);

// The error for a command, such as a load or SWAPDB, that would make linked regions diverge.
inline constexpr std::string_view kNotWhileLinked =
    "ERR this store is linked to other regions, whose data would then differ: remove region-link, "
    "and run DYN.REGIONS FORGET for each of them first";

// Reads this shard's keys of the request into memory, and blocks the thread meanwhile.
runtime::Status load_keys_blocking(ShardEnv& env, const Request& request);
inline std::string load_error_text(const runtime::Error& error) {
  return "ERR the key could not be read from disk: " + error.message;
}
// Returns the error reply for a request that was refused before it ran. An error that has an errno
// comes from reading the key from disk.
inline std::string admission_error_text(const runtime::Error& error) {
  return error.errno_value != 0 ? load_error_text(error) : error_text(error);
}
// Returns the -BUSY error that clients get during a slow script. `killer` names the kill command.
inline std::string busy_text(std::string_view killer) {
  return "BUSY Redis is busy running a script. You can only call " + std::string(killer) +
         " or SHUTDOWN NOSAVE.";
}
// The error for a write that the store refuses for `reason`.
inline std::string misconf_text(const std::string& reason) {
  return "MISCONF Errors writing to the AOF file: " + reason;
}

// Returns whether the command gets a reply despite CLIENT REPLY OFF or SKIP.
bool replies_anyway(const CommandSpec* spec, Replies replies);

// Whether the reply is an error that refuses a request regardless of the stored data. Other errors,
// such as WRONGTYPE, might be caused by a write that never commits. Do not pass a script's reply.
bool is_independent_of_data(std::string_view reply);

// Whether the request moves or copies a value that is so large that it must be done in pieces.
// REQUIRES: its keys are in memory and unlocked on this shard.
bool transfers_large_value(ShardEnv& env, const Request& request);

}  // namespace quorate::redis
