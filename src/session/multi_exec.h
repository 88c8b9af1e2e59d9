// MultiExec queues the requests that a connection sends between MULTI and EXEC, and at EXEC routes
// them as one request. RequestPath checks and admits the requests.
//
// The queue itself is ClientState::transaction, which commands use too, so a MultiExec lives only
// for one request. Thread: the shard's.
#pragma once

#include <string>
#include <string_view>

#include "quorate/dispatch/routing/multi_transaction.h"
#include "quorate/engine/database_move.h"
#include "quorate/engine/dispatch_env.h"
#include "quorate/session/connection/connection.h"

namespace quorate::redis {

class AccessControl;
class SpanningWrites;

class MultiExec {
 public:
  // All methods except swap_databases() require that the client is between MULTI and EXEC.
  explicit MultiExec(Connection& connection)
      : connection_(connection), env_(connection.env()), client_(connection.client()) {}

  // Fails the transaction because a request has not passed its checks.
  void refuse(const Request& request, std::string_view refusal);
  // Queues a request other than EXEC, or runs it if it is not to be queued.
  void queue(const Request& request);
  // Closes the queue. Aborts and returns false if a queued command was refused or is now forbidden.
  bool seal(AccessControl& access);
  // The locks that an EXEC takes as a distributed transaction. With `none` it is routed like a
  // single command instead. With `any_keys` it may also use keys that its commands do not name.
  enum class Locks : uint8_t { none, named_keys, any_keys };
  Locks locks_for(const ExecRequest& whole) const;
  // Leaves the MULTI state once the queued commands have started. `whole` is the one request that
  // combines them, and `exec` is the client's EXEC.
  void note_started(const ExecRequest& whole, const Request& exec, SpanningWrites& spanning_writes);
  // Ends the transaction, and replies with `error` unless it is empty.
  void end(const std::string& error);
  // Updates the database numbers of the watched keys and the queued commands after SWAPDB.
  void swap_databases(const DatabaseMove& move);

 private:
  std::string denial_of_queued(AccessControl& access);

  Connection& connection_;
  DispatchEnv& env_;
  ClientState& client_;
};

inline bool is_exec(const Request& request) {
  return request.spec != nullptr && request.spec->code == CommandCode::exec;
}

}  // namespace quorate::redis
