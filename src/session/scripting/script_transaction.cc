// The part of ScriptRun for a script that must wait: it takes its locks, calls commands on other
// shards and nodes, and commits as a distributed transaction.

#include <algorithm>
#include <utility>

#include "quorate/dispatch/colocation/key_mover.h"
#include "quorate/dispatch/routing/gathered_request.h"
#include "quorate/dispatch/transactions/keyspace_read.h"
#include "quorate/dispatch/transactions/locked_commands.h"
#include "quorate/engine/dispatch_env.h"
#include "quorate/protocol/resp/error_reply.h"
#include "quorate/runtime/assert.h"
#include "quorate/session/scripting/script_run.h"

namespace quorate::redis {
namespace {

using runtime::Async;

// The delay before a restart while a slot changes its leader.
constexpr uint64_t kTryAgainUs = 100'000;
constexpr unsigned kRestartsMax = 50;

}  // namespace

void ScriptRun::wait(std::unique_ptr<ScriptRun> run, runtime::Executor& receiver, Ended ended) {
  if (run->state_ != State::ended) {
    run->copies_ = RequestCopies(run->request_);
    run->request_ = run->copies_.request(0);
  }
  // A script that needs locks and has no lasting effects yet is discarded here. It starts again
  // from the beginning once it has the locks.
  if (run->state_ == State::awaits_keys && !run->is_irrevocable() && !run->locked_by_caller_) {
    run->drop_thread();
  }
  DispatchEnv& env = run->env_;
  env.coroutines().start(send_reply(std::move(run), &receiver, std::move(ended)));
}

Async<void> ScriptRun::send_reply(std::unique_ptr<ScriptRun> run, runtime::Executor* receiver,
                                  Ended ended) {
  std::string reply = co_await run->run_and_commit();
  run->env_.scheduler().after_turn(
      *receiver, [ended = std::move(ended), reply = std::move(reply)]() mutable { ended(reply); });
}

// Runs the script and commits it, and returns the client's reply. If the commit is refused, so that
// nothing has changed, the script runs again.
Async<std::string> ScriptRun::run_and_commit() {
  using Outcome = TransactionCoordinator::Outcome;
  for (unsigned restarts = 0;; ++restarts) {
    const runtime::Status locked = co_await run_to_end();
    if (busy_) set_busy(false);
    if (!locked && is_irrevocable()) co_return std::string(kUncertainTransaction);
    if (!locked) write_error(error_text(locked.error()));
    // Only a lone node locks all slots. It unlocks them without awaiting the commit, because
    // send_reply() waits for the journal.
    if (has_all_slots()) driver_.end(is_irrevocable()).start();
    if (uses_undeclared_ && env_.clustered()) reach() = Script::Reach::any;
    if (locked_by_caller_ || transaction_ == nullptr) co_return std::string(reply_.view());
    if (reach() == Script::Reach::unknown) reach() = Script::Reach::declared;

    const bool had_asked_for_retry = locked && prevent_retry();
    if (receipt_) transaction_->decision().reply = reply_.view();
    const Outcome outcome = co_await driver_.end();
    if (outcome != Outcome::refused) {
      monitored_calls_.show(env_.subscriptions());
      env_.subscriptions().deliver();
    }
    if (outcome != Outcome::refused || restarts == kRestartsMax ||
        (receipt_ && !receipt_->may_run(env_))) {
      if (outcome == Outcome::refused && had_asked_for_retry) co_return std::string(kNothingDone);
      co_return std::string(TransactionCoordinator::reply_after(outcome, reply_.view()));
    }

    co_await runtime::delay(env_.loop(), kTryAgainUs);
    co_await start_over();
  }
}

// Resumes the script whenever it has what it waits for. Fails if it cannot get its locks.
Async<runtime::Status> ScriptRun::run_to_end() {
  std::string reply;  // The script resumes with a view of it.
  while (state_ != State::ended) {
    if ((state_ != State::awaits_reply || !env_.clustered()) && !has_locks()) {
      runtime::Status locked = co_await lock();
      if (!locked) co_return locked;
    }
    const bool lacks_script_lock =
        transaction_ != nullptr && !has_script_lock_ && needs_script_lock();
    if (state_ != State::awaits_reply && lacks_script_lock && !is_irrevocable()) {
      co_await start_over();
      continue;
    }
    if (thread_ == nullptr) {
      begin();
    } else if (state_ == State::awaits_slice) {
      co_await await_slice();
    } else {
      auto replying = state_ == State::awaits_reply ? deferred_reply() : call_elsewhere();
      reply = co_await replying;
      call_reply_ = reply;
    }
    state_ = State::runnable;
    run();
  }
  co_return runtime::Status();
}

bool ScriptRun::call_leaves_shard() const {
  if (call_.size() == 0) return false;
  const auto is_here = [&](const object::Key& key) { return env_.store().shape().owns(key.slot); };
  const auto keys = call_.request(0).keys;
  return keys.empty() || !std::ranges::all_of(keys, is_here);
}

Async<runtime::Status> ScriptRun::lock() {
  // On a lone node, a script that needs another shard is marked, so that its next run locks all
  // slots from the start. One that only met a locked key or ran for long is not marked.
  const bool is_alone = !env_.clustered();
  if (is_alone && env_.shards() > 1 && call_leaves_shard()) reach() = Script::Reach::any;
  has_script_lock_ = is_alone || needs_script_lock();
  const uint16_t stored_db = env_.databases().stored(db_);
  // Changes that the script has made without locks join its transaction. It ran without a
  // speculation only because no other lock was held, so they are still in the current journal
  // batch.
  const std::optional<uint64_t> mark = std::exchange(unlocked_since_, std::nullopt);
  runtime::Status status = co_await driver_.lock({.keys = request_.keys,
                                                  .any_keys = has_script_lock_,
                                                  .request = &request_,
                                                  .changes_since = mark});
  db_ = env_.databases().shown(stored_db);  // SWAPDB may have come first.
  if (transaction_ == nullptr) co_return status;
  transaction_->decision().receipt = receipt_;
  if (is_irrevocable()) transaction_->note_change();
  co_return status;
}

// Aborts the transaction and resets the script, so that it runs again from its beginning. That is
// needed to take the cluster-wide script lock, and after a slot has changed its leader.
Async<void> ScriptRun::start_over() {
  drop_thread();
  state_ = State::awaits_keys;
  effects_ = Effects::none;
  driver_.refuse_commit();
  co_await driver_.end();
}

Async<std::string> ScriptRun::call_elsewhere() {
  QUORATE_ASSERT(state_ == State::awaits_keys && has_locks());
  const Request& call = call_.request(0);
  if (env_.placement().is_changing()) {
    if (transaction_ == nullptr) note(Effects::irrevocable);  // The move uses the script's lock.
    const runtime::Status prepared = co_await parts_.key_mover.prepare_call(call);
    if (!prepared) driver_.refuse_commit();
    if (!prepared) co_return error_reply(prepared.error());
  }
  call_.follow_rules(env_.placement());
  const bool may_commit_round =
      transaction_ != nullptr && is_gathered(*call.spec) && !transaction_->commits_once() &&
      !can_read_keyspace(env_, *call.spec) && transaction_->has_uncommitted_effects();
  if (call.spec->may_write() || may_commit_round) note(Effects::irrevocable);
  LockedCommands commands(env_, driver_, true);
  co_return co_await commands.run(call);
}

Async<std::string> ScriptRun::deferred_reply() {
  QUORATE_ASSERT(state_ == State::awaits_reply && deferred_reply_.has_value());
  const runtime::Future<std::string>& reply = *deferred_reply_;
  co_return co_await reply;
}

}  // namespace quorate::redis
