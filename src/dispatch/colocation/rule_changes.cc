#include "quorate/dispatch/colocation/rule_changes.h"

#include <utility>

#include "quorate/dispatch/colocation/key_mover.h"
#include "quorate/dispatch/routing/shared_definitions.h"
#include "quorate/engine/dispatch_env.h"
#include "quorate/protocol/resp/error_reply.h"
#include "quorate/protocol/resp/quoted_text.h"
#include "quorate/runtime/log.h"

#include "dispatch/colocation/member_steps.h"

namespace quorate::redis {
namespace {

using cluster::Colocation;
using runtime::Async;
using runtime::Status;

// The name of the CASPaxos register with the state of the change. Gossip may spread a value that
// never commits, so a state takes effect only when it is copied to Colocation::setting().
constexpr const char* kProposedState = "proposed";
constexpr uint64_t kClosedTimeoutUs = 1'000'000, kChangeRetryUs = 500'000;
constexpr uint64_t kMemberSyncTimeoutUs = 2'000'000, kMemberSyncRetryUs = 50'000;
constexpr unsigned kChangeAttemptsMax = 3;

// Returns the register's next value, which is normally `to`. If the register is already newer than
// `from`, its present value is proposed again instead, so that this value is certainly committed.
cluster::SharedTexts compare_and_set(const Colocation& from, const Colocation& to,
                                     cluster::SharedTexts now) {
  const auto proposed = Colocation::decode(now[kProposedState]);
  return {{kProposedState,
           (proposed && proposed->version() > from.version() ? *proposed : to).encode()}};
}

}  // namespace

RuleChanges::RuleChanges(DispatchEnv& env, KeyMover& key_mover, Sharded<RuleChanges> all,
                         Drain drain)
    : env_(env),
      key_mover_(key_mover),
      steps_(std::make_unique<MemberSteps>(env, all, std::move(drain))) {}

RuleChanges::~RuleChanges() = default;

void RuleChanges::serve(cluster::PeerCalls& calls) { steps_->serve(calls); }

Async<bool> RuleChanges::sync_members() {
  const runtime::Clock& clock = env_.loop().clock();
  for (const uint64_t deadline_us = clock.monotonic_us() + kMemberSyncTimeoutUs;;) {
    const bool is_synced = co_await steps_->take_everywhere(MemberStep::sync, {});
    if (is_synced || clock.monotonic_us() >= deadline_us) co_return is_synced;
    co_await runtime::delay(env_.loop(), kMemberSyncRetryUs);
  }
}

// ---- decisions

// Commits the step from `from` to `to`. Returns the committed state, which may be another node's.
Async<RuleChanges::Decision> RuleChanges::decide(Colocation from, Colocation to) {
  const runtime::Future<runtime::Result<cluster::SharedTexts>> committing(env_.loop());
  commit_texts(env_, cluster::TextKind::colocation, std::bind_front(&compare_and_set, from, to),
               committing.setter());
  const auto committed = co_await committing;
  if (!committed) co_return runtime::fail(error_reply_of(committed.error()));
  const auto state = Colocation::decode(committed->at(kProposedState));
  QUORATE_ASSERT(state.has_value());
  co_return *state;
}

Async<RuleChanges::Decision> RuleChanges::decide_and_publish(Colocation from, Colocation to) {
  Decision decided = co_await decide(std::move(from), std::move(to));
  if (!decided) co_return decided;
  co_await steps_->take_everywhere(MemberStep::learn, *decided);
  co_return decided;
}

Async<bool> RuleChanges::await_later_than(uint64_t version, uint64_t timeout_us) {
  return env_.conditions().until([=, this] { return env_.placement().state().version() > version; },
                                 timeout_us);
}

// ---- beginning a change

Status RuleChanges::may_begin() const {
  const cluster::ClusterView& view = env_.cluster().view();
  if (env_.is_region())
    return runtime::fail("ERR the colocation rules of a linked region cannot change");
  if (env_.availability().loading() || view.healthy_members() != view.members().size()) {
    return runtime::fail(ErrorCode::try_again,
                         "the colocation rules can change only while all nodes are healthy");
  }
  if (env_.placement().is_changing()) {
    return runtime::fail(ErrorCode::try_again,
                         "another change of the colocation rules is under way");
  }
  return {};
}

Async<Status> RuleChanges::change(Edit edit) {
  const Colocation& state = env_.placement().state();
  for (unsigned attempt = 0; attempt < kChangeAttemptsMax; ++attempt) {
    const auto next = edit(state.rules);
    if (!next) co_return runtime::fail("ERR " + next.error().message);
    if (*next == state.rules && !state.is_changing()) co_return Status();
    if (Status possible = may_begin(); !possible) co_return possible;
    const Decision decided = co_await begin(*next);
    if (!decided) co_return std::unexpected(decided.error());
    if (decided->next_rules == *next && decided->stage != Colocation::Stage::closed) {
      co_await await_later_than(decided->moving().version(), TurnConditions::kNoTimeout);
      co_await steps_->take_everywhere(MemberStep::learn, state);
      co_return Status();
    }
    co_await runtime::delay(env_.loop(), kChangeRetryUs);
  }
  co_return runtime::fail(
      ErrorCode::try_again,
      "the change was cancelled, because a node has not ended its requests in time");
}

// Blocks the affected keys on all members. Returns the state committed after that: moving,
// cancelled, or that of another node's change.
Async<RuleChanges::Decision> RuleChanges::begin(cluster::ColocationRules next) {
  const Colocation closed = env_.placement().state().closed_for(next);
  Decision decided = co_await decide_and_publish(env_.placement().state(), closed);
  if (!decided || *decided != closed) co_return decided;
  bool is_confirmed = co_await steps_->take_everywhere(MemberStep::drain, closed);
  if (is_confirmed) {
    is_confirmed = co_await steps_->take_everywhere(MemberStep::seal, closed);
  }
  const Colocation second = is_confirmed ? closed.moving() : closed.cancelled();
  co_return co_await decide_and_publish(closed, second);
}

// ---- finishing a change

bool RuleChanges::has_work() const {
  const KeyPlacement& placement = env_.placement();
  if (env_.shard() != 0 || !placement.is_changing() || env_.availability().recovering())
    return false;
  const cluster::ClusterView& view = env_.cluster().view();
  return !view.yet_to_join() &&
         (placement.phase() < KeyPlacement::Phase::moving || view.self_leads(0));
}

void RuleChanges::check() {
  if (has_work() && !std::exchange(is_finishing_, true)) env_.coroutines().start(finish_change());
}

Async<void> RuleChanges::finish_change() {
  std::string logged;
  while (has_work()) {
    const Colocation state = env_.placement().state();
    Decision next = state.cancelled();
    if (state.stage == Colocation::Stage::closed) {
      const uint64_t timeout_us = kClosedTimeoutUs + env_.random().below(kClosedTimeoutUs / 4);
      co_await await_later_than(state.version(), timeout_us);
    } else {
      const Status swept = co_await key_mover_.sweep();
      next = swept ? Decision(state.completed()) : std::unexpected(swept.error());
      Async<bool> syncing = sync_members();  // The node that moved the keys may not have synced.
      const bool is_synced = co_await syncing;
      if (!is_synced) next = runtime::fail("too few nodes have synced their journals");
    }
    if (state != env_.placement().state()) continue;
    if (next) {
      next = co_await decide_and_publish(state, *next);
    }
    if (!next && std::exchange(logged, next.error().message) != next.error().message) {
      spdlog::warn("The change of the colocation rules is delayed: {}", redacted(logged));
    }
    co_await await_later_than(state.version(), kChangeRetryUs);
  }
  is_finishing_ = false;
}

}  // namespace quorate::redis
