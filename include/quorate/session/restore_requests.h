// RestoreRequests runs the requests of one connection that write a value in pieces: RESTORE with a
// large payload, and DYN.RESTORE. The session is blocked during each of them.
//
// Ownership: a member of its Session. Thread: the shard's.
#pragma once

#include <memory>
#include <optional>

#include "quorate/engine/request.h"
#include "quorate/runtime/async.h"
#include "quorate/session/request_router.h"

namespace quorate::redis {

class RestoreRequests {
 public:
  explicit RestoreRequests(Session& session);
  ~RestoreRequests();
  RestoreRequests(const RestoreRequests&) = delete;
  RestoreRequests& operator=(const RestoreRequests&) = delete;

  // Whether run() must run the request. REQUIRES: CommandSpec::restores.
  bool applies_to(const Request& request) const;
  Dispatch run(const Request& request);
  // Aborts an unfinished DYN.RESTORE when the connection closes.
  void abort();

 private:
  struct Piece;
  struct OpenRestore;

  // `session` keeps this object alive.
  runtime::Async<void> write_pieces(std::shared_ptr<Session> session);
  runtime::Async<std::optional<Piece>> next_piece();

  Session& session_;
  std::unique_ptr<OpenRestore> open_;  // between the first and the last piece of DYN.RESTORE
};

}  // namespace quorate::redis
