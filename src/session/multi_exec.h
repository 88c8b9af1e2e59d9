// MultiExec handles the requests that a connection sends between MULTI and EXEC: it checks and
// queues them, and at EXEC dispatches them as one request.
//
// The queue itself is ClientState::transaction, which commands use too, so a MultiExec lives only
// for one request. Thread: the shard's.
#pragma once

#include <string>

#include "quorate/session/session.h"

namespace quorate::redis {

class MultiExec {
 public:
  explicit MultiExec(Session& session)
      : session_(session), engine_(session.engine()), client_(session.client()) {}

  // REQUIRES: the client is in a transaction.
  Dispatch run(const Request& request);
  // Moves the watched keys and the queued commands, if there are any, after SWAPDB.
  void swap_databases(const DatabaseMove& move);

 private:
  Dispatch exec(const Request& request);
  std::string denial_of_queued();
  // Ends the transaction, and replies with `error` unless it is empty.
  void end(const std::string& error);

  Session& session_;
  ShardEngine& engine_;
  ClientState& client_;
};

}  // namespace quorate::redis
