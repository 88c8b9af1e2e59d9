#include "quorate/dispatch/session/restore_requests.h"

#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "quorate/dispatch/engine/arguments.h"
#include "quorate/dispatch/engine/shard_engine.h"
#include "quorate/dispatch/session/piece_restore.h"
#include "quorate/dispatch/session/session_table.h"
#include "quorate/protocol/resp/reply_reader.h"

namespace quorate::redis {

bool RestoreRequests::applies_to(const Request& request) const {
  return request.spec->full_name == "dyn.restore" ||
         is_large_payload(session_.engine(), request.args[3]);
}

Dispatch RestoreRequests::run(const Request& request) {
  if (session_.replies().has_pending()) return Dispatch::stop;
  session_.client().written.note_everywhere();
  if (request.spec->full_name != "dyn.restore") {
    restore_large_payload(session_.engine(), request,
                          [finish = session_.defer()](std::string_view reply) mutable {
                            finish([&](ReplyWriter& writer) { writer.raw(reply); });
                          });
    return Dispatch::go_on;
  }
  const object::Key& key = request.keys[0];
  const bool first = same_name(request.args[4], "FIRST"), last = same_name(request.args[4], "LAST");
  const bool continues = restore_ != nullptr && restore_->lock().key().db == key.db &&
                         restore_->lock().key().name == key.name;
  if (first ? restore_ != nullptr : !continues) {
    ReplyWriter(session_.replies().tail(), session_.client().protocol)
        .error(first ? "ERR this connection has not finished its previous DYN.RESTORE"
                     : "ERR this connection has sent no FIRST piece of the key");
    return Dispatch::go_on;
  }
  if (first) {
    restore_ =
        std::make_shared<PieceRestore>(session_.engine(), request, KeyLock::Crash::any_prefix);
    restore_->on_idle([weak = session_.weak_from_this()] {
      const auto self = weak.lock();
      if (self != nullptr && !self->engine().sessions().pause().is_waiting(*self)) self->close();
    });
  }
  // `finish` keeps the session alive, and with it this object.
  restore_->write({request.args.begin(), request.args.end()}, last,
                  [this, last, finish = session_.defer()](std::string_view reply) mutable {
                    if (last || is_error(reply)) restore_ = nullptr;
                    finish([&](ReplyWriter& writer) { writer.raw(reply); });
                  });
  return Dispatch::go_on;
}

void RestoreRequests::abort() {
  if (restore_ != nullptr) std::exchange(restore_, nullptr)->abort();
}

}  // namespace quorate::redis
