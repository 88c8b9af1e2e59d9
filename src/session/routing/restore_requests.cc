#include "quorate/session/routing/restore_requests.h"

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "quorate/engine/dispatch_env.h"
#include "quorate/runtime/assert.h"
#include "quorate/session/routing/piece_restore.h"

namespace quorate::redis {

struct RestoreRequests::Piece {
  std::vector<std::string> words;
  bool is_last = false;
  Finish finish;
};

struct RestoreRequests::OpenRestore {
  OpenRestore(DispatchEnv& env, const Request& first)
      : restore(env, first, KeyLock::Crash::any_prefix), next(std::in_place, env.loop()) {}

  PieceRestore restore;
  // The client's next piece, which is std::nullopt if the connection closes. The future itself is
  // absent while a piece is being written.
  std::optional<runtime::Future<std::optional<Piece>>> next;
};

RestoreRequests::RestoreRequests(Connection& connection) : connection_(connection) {}

RestoreRequests::~RestoreRequests() = default;

bool RestoreRequests::has_pieces(DispatchEnv& env, const Request& request) {
  return request.spec->code == CommandCode::dyn_restore || is_large_payload(env, request.args[3]);
}

Dispatch RestoreRequests::run(const Request& request) {
  if (connection_.replies().has_pending()) return Dispatch::stop;
  connection_.client().written.note_everywhere();
  if (request.spec->code != CommandCode::dyn_restore) {
    restore_large_payload(connection_.env(), request, connection_.defer());
    return Dispatch::go_on;
  }
  const object::Key& key = request.keys[0];
  const bool first = same_name(request.args[4], "FIRST"), last = same_name(request.args[4], "LAST");
  const bool continues = open_ != nullptr && open_->restore.lock().key().db == key.db &&
                         open_->restore.lock().key().name == key.name;
  if (first ? open_ != nullptr : !continues) {
    connection_.reply_error(first ? "ERR this connection has not finished its previous DYN.RESTORE"
                                  : "ERR this connection has sent no FIRST piece of the key");
    return Dispatch::go_on;
  }
  if (first) open_ = std::make_unique<OpenRestore>(connection_.env(), request);
  QUORATE_ASSERT(open_->next.has_value());  // The connection is blocked while a piece is written.
  open_->next->setter()(
      Piece{{request.args.begin(), request.args.end()}, last, connection_.defer()});
  if (first) connection_.env().coroutines().start(write_pieces(connection_.shared_from_this()));
  return Dispatch::go_on;
}

void RestoreRequests::abort() {
  if (open_ != nullptr && open_->next) open_->next->setter()(std::nullopt);
}

runtime::Async<void> RestoreRequests::write_pieces(std::shared_ptr<Connection> connection) {
  PieceRestore& restore = open_->restore;
  while (!restore.has_ended()) {
    std::optional<Piece> piece = co_await next_piece();
    KeyLock::Reply writing =
        piece ? restore.write(std::move(piece->words), piece->is_last) : restore.abort({});
    const std::string reply = co_await writing;
    open_->next.emplace(connection->env().loop());
    if (connection->is_closed()) abort();
    if (piece) piece->finish([&](ReplyWriter& writer) { writer.raw(reply); });
  }
  open_ = nullptr;
}

// A client that sends no piece for kIdleUs is disconnected, unless its piece waits for a CLIENT
// PAUSE.
runtime::Async<std::optional<RestoreRequests::Piece>> RestoreRequests::next_piece() {
  DispatchEnv& env = connection_.env();
  const auto idle = env.loop().start_timer(PieceRestore::kIdleUs, PieceRestore::kIdleUs, [&] {
    if (!connection_.is_paused()) connection_.close();
  });
  QUORATE_ASSERT(open_->next.has_value());
  const auto& next = *open_->next;
  std::optional<Piece> piece = co_await next;
  open_->next.reset();
  co_return piece;
}

}  // namespace quorate::redis
