// RestoreRequests runs the requests of one connection that write a value in pieces: RESTORE with a
// large payload, and DYN.RESTORE. The session is blocked during each of them.
//
// Ownership: a member of its Session. Thread: the shard's.
#pragma once

#include <memory>

#include "quorate/dispatch/engine/request.h"
#include "quorate/dispatch/session/request_router.h"

namespace quorate::redis {

class PieceRestore;

class RestoreRequests {
 public:
  explicit RestoreRequests(Session& session) : session_(session) {}

  // Whether run() must run the request. REQUIRES: CommandSpec::restores.
  bool applies_to(const Request& request) const;
  Dispatch run(const Request& request);
  // Aborts an unfinished DYN.RESTORE when the connection closes.
  void abort();

 private:
  Session& session_;
  std::shared_ptr<PieceRestore> restore_;  // between the first and the last piece of DYN.RESTORE
};

}  // namespace quorate::redis
