#include "quorate/dispatch/routing/speculation.h"

#include "quorate/dispatch/engine/shard_engine.h"
#include "quorate/dispatch/routing/command_runner.h"

namespace quorate::redis {

Speculation::Speculation(ShardEngine& engine)
    : engine_(engine),
      journal_position_(engine.store().journal().end_position()),
      held_by_caller_(engine.subscriptions().held_messages()) {
  engine_.runner().begin_running();
  engine_.runner().set_speculation(this);
  engine_.subscriptions().hold_messages(&messages_);
  engine_.store().preparer().begin_speculation();
}

bool Speculation::end(const Request& request) {
  engine_.subscriptions().hold_messages(held_by_caller_);
  engine_.runner().set_speculation(nullptr);
  if (needs_change_ && engine_.store().journal().end_position() == journal_position_) abandon();
  if (abandoned_) {
    engine_.store().preparer().undo_speculation();
  } else {
    engine_.store().preparer().keep_speculation();
    for (runtime::Task& publish : messages_) {
      if (held_by_caller_ == nullptr) {
        publish();
      } else {
        held_by_caller_->push_back(std::move(publish));
      }
    }
  }
  engine_.runner().end_running(request);
  return !abandoned_;
}

}  // namespace quorate::redis
