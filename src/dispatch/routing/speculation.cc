#include "quorate/dispatch/routing/speculation.h"

#include "quorate/dispatch/routing/command_runner.h"
#include "quorate/engine/dispatch_env.h"

namespace quorate::redis {

Speculation::Speculation(DispatchEnv& env, const Request& request)
    : env_(env),
      journal_position_(env.store().journal().end_position()),
      lookups_before_(env.statistics().lookups),
      held_by_caller_(env.subscriptions().held_messages()) {
  env_.runner().begin_running();
  env_.runner().set_speculation(this);
  env_.subscriptions().hold_messages(&messages_);
  env_.store().preparer().begin_speculation();
  if (env_.clustered() && !request.keys.empty()) stays_in_group(request.keys[0]);
}

bool Speculation::stays_in_group(const object::Key& key) {
  const uint64_t group = env_.shard_cluster()->view()->group_of(key.slot);
  if (group_ == 0) group_ = group;
  return group == group_;
}

bool Speculation::end(const Request& request) {
  env_.subscriptions().hold_messages(held_by_caller_);
  env_.runner().set_speculation(nullptr);
  if (needs_change_ && env_.store().journal().end_position() == journal_position_) abandon();
  if (abandoned_) {
    undo();
  } else {
    keep();
  }
  env_.runner().end_running(request);
  return !abandoned_;
}

void Speculation::undo() {
  env_.store().preparer().undo_speculation();
  EngineStatistics& statistics = env_.statistics();
  for (const CommandSpec* const spec : counted_calls_) statistics.uncount_call(*spec);
  statistics.lookups = lookups_before_;
}

void Speculation::keep() {
  env_.store().preparer().keep_speculation();
  for (runtime::Task& publish : messages_) {
    if (held_by_caller_ == nullptr) {
      publish();
    } else {
      held_by_caller_->push_back(std::move(publish));
    }
  }
}

}  // namespace quorate::redis
