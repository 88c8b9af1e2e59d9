// Requests that write a value in pieces: RESTORE with a large payload, and DYN.RESTORE. The
// connection waits for each of them.
#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "quorate/dispatch/engine/arguments.h"
#include "quorate/dispatch/engine/shard_engine.h"
#include "quorate/dispatch/session/piece_restore.h"
#include "quorate/dispatch/session/session.h"
#include "quorate/protocol/resp/reply_reader.h"

namespace quorate::redis {

bool Session::restores_in_pieces(const Request& request) const {
  return request.spec->full_name == "dyn.restore" || is_large_payload(engine_, request.args[3]);
}

Session::Next Session::run_restore(const Request& request) {
  if (!pending_.empty()) return Next::stop;
  client_.written.note_everywhere();
  if (request.spec->full_name != "dyn.restore") {
    restore_large_payload(engine_, request, [finish = defer()](std::string_view reply) mutable {
      finish([&](ReplyWriter& writer) { writer.raw(reply); });
    });
    return Next::go_on;
  }
  const object::Key& key = request.keys[0];
  const bool first = same_name(request.args[4], "FIRST"), last = same_name(request.args[4], "LAST");
  const bool continues = restore_ != nullptr && restore_->lock().key().db == key.db &&
                         restore_->lock().key().name == key.name;
  if (first ? restore_ != nullptr : !continues) {
    ReplyWriter(reply_place(), client_.protocol)
        .error(first ? "ERR this connection has not finished its previous DYN.RESTORE"
                     : "ERR this connection has sent no FIRST piece of the key");
    return Next::go_on;
  }
  if (first) {
    restore_ = std::make_shared<PieceRestore>(engine_, request, KeyLock::Crash::any_prefix);
    restore_->on_idle([weak = weak_from_this()] {
      const auto self = weak.lock();
      if (self != nullptr && !self->engine_.is_held(*self)) self->close();
    });
  }
  // `finish` keeps this session alive.
  restore_->write({request.args.begin(), request.args.end()}, last,
                  [this, last, finish = defer()](std::string_view reply) mutable {
                    if (last || is_error(reply)) restore_ = nullptr;
                    finish([&](ReplyWriter& writer) { writer.raw(reply); });
                  });
  return Next::go_on;
}

}  // namespace quorate::redis
