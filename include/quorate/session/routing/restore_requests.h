// RestoreRequests runs the requests of one connection that write a value in pieces: RESTORE with a
// large payload, and DYN.RESTORE. The connection is blocked during each of them.
//
// Ownership: a member of the RequestRouter. Thread: the shard's.
#pragma once

#include <memory>
#include <optional>

#include "quorate/engine/dispatch_env.h"
#include "quorate/engine/request.h"
#include "quorate/runtime/async.h"
#include "quorate/session/connection/connection.h"

namespace quorate::redis {

class RestoreRequests {
 public:
  explicit RestoreRequests(Connection& connection);
  ~RestoreRequests();
  RestoreRequests(const RestoreRequests&) = delete;
  RestoreRequests& operator=(const RestoreRequests&) = delete;

  // Whether the request is a DYN.RESTORE or a RESTORE with a large payload, and so is for run().
  static bool applies_to(DispatchEnv& env, const Request& request) {
    return request.spec->restores && has_pieces(env, request);
  }
  Dispatch run(const Request& request);
  // Aborts an unfinished DYN.RESTORE when the connection closes.
  void abort();

 private:
  struct Piece;
  struct OpenRestore;

  static bool has_pieces(DispatchEnv& env, const Request& request);
  // Writes the pieces of one DYN.RESTORE as they arrive. `connection` keeps this object alive.
  runtime::Async<void> write_pieces(std::shared_ptr<Connection> connection);
  runtime::Async<std::optional<Piece>> next_piece();

  Connection& connection_;
  std::unique_ptr<OpenRestore> open_;  // between the first and the last piece of DYN.RESTORE
};

}  // namespace quorate::redis
