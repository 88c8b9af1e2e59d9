// RequestPath takes a session's request from its checks to the place where it runs.
//
// It holds the request back while the client is paused or its keys are moving, and chooses between
// MULTI, a blocking pop, a command without keys and the RequestRouter. Thread: the shard's.
#pragma once

#include <cstdint>

#include "quorate/engine/client_state.h"
#include "quorate/engine/command_context.h"
#include "quorate/engine/request.h"
#include "quorate/protocol/resp/output_buffer.h"
#include "quorate/session/request_router.h"

namespace quorate::redis {

class CommandRunner;
class Session;
class SessionTable;

class RequestPath {
 public:
  RequestPath(Session& session, ShardEngine& engine, ClientState& client);

  // Returns the Request::origin for a request of this client. REQUIRES: it has tracking on.
  uint64_t tracking_origin(const Request& request) const;

  // Takes all of the steps below.
  Dispatch run(const Request& request);

  // Returns false, and writes the error to `out`, if the client may not run the request.
  bool check(const Request& request, OutputBuffer& out);
  // Returns false, and blocks the session, if the command must wait because of ClientPause or
  // TurnLimit.
  bool passes_pause(const Request& request, bool writes);
  // Runs or routes a request that has passed both.
  Dispatch run_admitted(const Request& request);
  // Runs the request on this shard at once. REQUIRES: its keys are ready.
  void run_here(const Request& request, OutputBuffer& out);

 private:
  bool is_exempt_from_pause(const Request& request) const;
  Finish counting_errors(Finish finish);

  Session& session_;
  ShardEngine& engine_;
  SessionTable& table_;
  CommandRunner& runner_;
  ClientState& client_;
};

}  // namespace quorate::redis
