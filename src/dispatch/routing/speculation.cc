#include "quorate/dispatch/routing/speculation.h"

#include "quorate/dispatch/routing/command_runner.h"
#include "quorate/engine/shard_engine.h"

namespace quorate::redis {

Speculation::Speculation(ShardEngine& engine, const Request& request)
    : engine_(engine),
      journal_position_(engine.store().journal().end_position()),
      lookups_before_(engine.statistics().lookups),
      held_by_caller_(engine.subscriptions().held_messages()) {
  engine_.runner().begin_running();
  engine_.runner().set_speculation(this);
  engine_.subscriptions().hold_messages(&messages_);
  engine_.store().preparer().begin_speculation();
  if (engine_.clustered() && !request.keys.empty()) stays_in_group(request.keys[0]);
}

bool Speculation::stays_in_group(const object::Key& key) {
  const uint64_t group = engine_.shard_cluster()->view()->group_of(key.slot);
  if (group_ == 0) group_ = group;
  return group == group_;
}

bool Speculation::end(const Request& request) {
  engine_.subscriptions().hold_messages(held_by_caller_);
  engine_.runner().set_speculation(nullptr);
  if (needs_change_ && engine_.store().journal().end_position() == journal_position_) abandon();
  if (abandoned_) {
    undo();
  } else {
    keep();
  }
  engine_.runner().end_running(request);
  return !abandoned_;
}

void Speculation::undo() {
  engine_.store().preparer().undo_speculation();
  EngineStatistics& statistics = engine_.statistics();
  for (const CommandSpec* const spec : counted_calls_) statistics.uncount_call(*spec);
  statistics.lookups = lookups_before_;
}

void Speculation::keep() {
  engine_.store().preparer().keep_speculation();
  for (runtime::Task& publish : messages_) {
    if (held_by_caller_ == nullptr) {
      publish();
    } else {
      held_by_caller_->push_back(std::move(publish));
    }
  }
}

}  // namespace quorate::redis
