#include "quorate/dispatch/transactions/transaction_driver.h"

#include <algorithm>
#include <cerrno>
#include <utility>

#include "quorate/dispatch/messages/turn_effects.h"
#include "quorate/dispatch/routing/command_runner.h"
#include "quorate/dispatch/routing/request_checks.h"
#include "quorate/dispatch/routing/request_codec.h"
#include "quorate/dispatch/routing/split_request.h"
#include "quorate/engine/dispatch_env.h"

#include "dispatch/transactions/partial_value.h"

namespace quorate::redis {

using runtime::Async;

Async<runtime::Status> TransactionDriver::lock(Options options) {
  QUORATE_ASSERT(!is_locked());
  if (!origin_.clustered() && !options.stop_locking_if) {
    co_return co_await lock_slots(options);
  }
  const auto transaction =
      std::make_shared<TransactionCoordinator>(origin_, options.keys, options.any_keys);
  if (options.request != nullptr) transaction->require_copies_for(*options.request);
  transaction->stop_locking_if(std::move(options.stop_locking_if));
  runtime::Status status = co_await transaction->lock();
  if (status) transaction_ = transaction;
  co_return status;
}

Async<runtime::Status> TransactionDriver::lock_slots(const Options& options) {
  using coordinator::SlotLock;
  using Stay = coordinator::SlotLockTable::Stay;
  const Stay stay = options.is_long ? Stay::extended : Stay::brief;
  auto slots = options.any_keys ? std::make_shared<SlotLock>(origin_.scheduler())
                                : std::make_shared<SlotLock>(origin_.scheduler(), options.keys,
                                                             stay, options.is_atomic);
  const bool writes =
      options.request != nullptr && options.request->spec->has(command_flag::kWrite);
  const runtime::Channel<runtime::Status> locked;
  slots->take(
      writes, [send = locked.sender()](const auto& status, const auto&) { send(status); },
      writes ? request_bytes_max(*options.request) : 0);
  const bool has_waited = slots->is_waiting();
  if (options.changes_since && !has_waited) slots->adopt_changes_since(*options.changes_since);
  const runtime::Status status = co_await locked;
  if (!status) {
    slots->end();
    const runtime::Error& error = status.error();
    co_return runtime::fail(error.errno_value == EROFS ? misconf_text(error.message)
                                                       : load_error_text(error));
  }
  // Yield after a wait, so that a script does not run within the call in which another transaction
  // releases the slots.
  if (options.any_keys && has_waited) {
    co_await runtime::yield(origin_.loop());
  }
  if (options.restores && origin_.shard_cluster() != nullptr) {
    restore_id_ = origin_.participant().next_transaction_id();
    restore_slot_ = options.keys[0].slot;
  }
  slots_ = std::move(slots);
  co_return status;
}

void TransactionDriver::keep_keys() const {
  if (slots_ != nullptr) slots_->keep_keys();
}

// ---- running commands

size_t TransactionDriver::target_of(const object::Key& key) const {
  if (transaction_ != nullptr) return transaction_->participant_of(key.slot) + 1;
  return origin_.scheduler().shard_of(key.slot);
}

bool TransactionDriver::has_one_target(const Request& request) const {
  return std::ranges::all_of(request.keys, [&](const object::Key& key) {
    return target_of(key) == target_of(request.keys[0]);
  });
}

// Returns the shard that owns the target's BatchRun. On a lone node that is the target itself, and
// in a cluster it is always the origin.
ShardHandle<DispatchEnv> TransactionDriver::shard_of_target(size_t target) const {
  return origin_.handle(transaction_ == nullptr ? static_cast<unsigned>(target) : origin_.shard());
}

void TransactionDriver::add(const Request& request, const std::shared_ptr<ReplySink>& sink) {
  const size_t here = transaction_ != nullptr ? 0 : origin_.shard();
  const size_t target = request.keys.empty() ? here : target_of(request.keys[0]);
  if ((has_one_target(request) && !request.spec->on_connection_shard) ||
      !SplitRequest::divides(request)) {
    return add_to(target, request, sink);
  }
  SplitRequest split(origin_, request, sink);
  for (size_t i = 0; i < split.size(); ++i) {
    add_to(target_of(request.keys[i]), split.part(i), split.sink(i));
  }
}

void TransactionDriver::add_to(size_t target, const Request& request,
                               std::shared_ptr<ReplySink> sink) {
  if (target >= batches_.size()) batches_.resize(target + 1);
  Batch& batch = batches_[target];
  if (batch.run == nullptr) {
    batch.run = std::make_shared<BatchRun>(shard_of_target(target));
    batch.run->set_budget(budget_);
  }
  batch.run->add(request);
  batch.sinks.push_back(std::move(sink));
  batch.remote_keys = request.remote_keys;
  if (transaction_ != nullptr && target != 0 && runs_script(*request.spec)) has_sent_script_ = true;
}

void TransactionDriver::send() {
  for (size_t target = 0; target < batches_.size(); ++target) {
    Batch batch = std::exchange(batches_[target], {});
    if (batch.run == nullptr) continue;
    if (transaction_ == nullptr || target == 0) {
      if (transaction_ != nullptr) origin_.effects().capture(&transaction_->decision().messages);
      run_on_shard(shard_of_target(target), std::move(batch));
      origin_.effects().capture(nullptr);
    } else {
      origin_.coroutines().start(run_at_participant(transaction_, target - 1, std::move(batch)));
    }
  }
}

Async<void> TransactionDriver::send_and_receive(PendingReplies& replies) {
  send();
  return replies.receive();
}

void TransactionDriver::run_on_shard(ShardHandle<DispatchEnv> shard, Batch batch) {
  auto work = [batch = std::move(batch), &origin = origin_.loop(), restore_id = restore_id_,
               lock = slots_](DispatchEnv& env) mutable {
    BatchRun* const run = batch.run.get();
    const auto start = [&] {
      run->start_locked(origin, [batch = std::move(batch)] { batch.reply(); });
    };
    if (lock == nullptr) {
      start();
    } else if (lock->is_for_writes()) {
      env.runner().run_accepted([&] { lock->work_on(env.scheduler(), start); });
    } else {
      lock->work_on(env.scheduler(), start);
    }
    if (restore_id != 0) track_partial_value(env, *run, restore_id);
  };
  shard.run_or_post(std::move(work));
}

// This coroutine is static, because the last reply may end the transaction and destroy the driver.
Async<void> TransactionDriver::run_at_participant(
    std::shared_ptr<TransactionCoordinator> transaction, size_t participant, Batch batch) {
  co_await transaction->run(participant, batch.run, batch.remote_keys);
  batch.reply();
}

void TransactionDriver::Batch::reply() const {
  for (size_t i = 0; i < sinks.size(); ++i) sinks[i]->replied(run->reply(i));
}

// ---- commit and abort

// A lone node unlocks before this coroutine first suspends, so the caller is allowed to destroy it
// without waiting for the commit.
Async<TransactionDriver::Outcome> TransactionDriver::end(bool may_have_written) {
  if (const auto transaction = std::exchange(transaction_, nullptr)) {
    co_return co_await transaction->end();
  }
  if (slots_ == nullptr) co_return Outcome::done;
  const bool has_changed = std::exchange(slots_, nullptr)->end(may_have_written);
  if (restore_id_ != 0)
    origin_.handle_of(restore_slot_).post([](DispatchEnv& there) {
      there.participant().check_branches();
    });
  if (has_changed) co_await origin_.await_commit();
  co_return Outcome::done;
}

void TransactionDriver::refuse_commit() const {
  if (transaction_ != nullptr) transaction_->refuse_commit();
}

void TransactionDriver::set_prepares(bool on) const {
  if (transaction_ != nullptr) transaction_->set_prepares(on);
}

}  // namespace quorate::redis
