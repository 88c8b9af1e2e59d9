#include "quorate/dispatch/transactions/key_lock.h"

#include <algorithm>
#include <utility>

#include "quorate/coordinator/shard_cluster.h"
#include "quorate/dispatch/routing/batch_run.h"
#include "quorate/dispatch/routing/request_checks.h"
#include "quorate/dispatch/transactions/distributed_transaction.h"
#include "quorate/protocol/resp/error_reply.h"
#include "quorate/protocol/resp/reply_sink.h"
#include "quorate/runtime/assert.h"

#include "dispatch/transactions/partial_value.h"

namespace quorate::redis {

KeyLock::KeyLock(ShardEngine& origin, const Request& request, Crash crash)
    : origin_(origin),
      name_(request.keys[0].name),
      key_(request.keys[0]),
      options_(request),
      crash_(crash) {
  key_.name = name_;
  options_.args = {};
  options_.keys = {&key_, 1};
}

Request KeyLock::request_of(Args args) const {
  Request request = options_;
  request.spec = origin_.commands().find(args);
  request.args = args;
  return request;
}

KeyLock::Reply KeyLock::take() {
  QUORATE_ASSERT(!is_held());
  return origin_.clustered() ? take_in_cluster() : take_on_lone_node();
}

KeyLock::Reply KeyLock::take_in_cluster() {
  const auto transaction = std::make_shared<TransactionCoordinator>(origin_, options_.keys, false);
  const runtime::Status status = co_await transaction->lock();
  if (!status) co_return error_reply(status.error());
  transaction_ = transaction;
  is_prepared_ = crash_ == Crash::all_or_nothing && transaction_->commits_once();
  transaction_->set_prepares(is_prepared_);
  co_return std::string();
}

// The keys are kept in the lock's own callback, before any other request can meet their slots.
KeyLock::Reply KeyLock::take_on_lone_node() {
  const auto lock = std::make_shared<coordinator::SlotLock>(
      origin_.coordinator(), options_.keys, coordinator::SlotLockTable::Stay::extended);
  runtime::Future<runtime::Status> locked(origin_.loop());
  lock->take(false, [set = locked.setter()](const runtime::Status& status, const auto& taken) {
    if (status) taken->keep_keys();
    set(status);
  });
  const runtime::Status status = co_await locked;
  if (!status) {
    lock->end();
    co_return "-" + load_error_text(status.error()) + "\r\n";
  }
  slot_lock_ = lock;
  if (crash_ == Crash::any_prefix) {
    const bool restores = options_.spec != nullptr && options_.spec->restores;
    if (restores && origin_.shard_cluster() != nullptr)
      restore_id_ = origin_.participant().next_transaction_id();
    // SlotLock has pinned the slot, which would delay checkpoints.
    owner().post([slot = key_.slot](ShardEngine& there) {
      there.store().pins().retain(slot);
      there.store().pins().unpin(slot);
    });
  }
  co_return std::string();
}

KeyLock::Reply KeyLock::run(Args args) {
  QUORATE_ASSERT(is_held());
  const ShardHandle shard = transaction_ != nullptr ? origin_.engine(origin_.shard()) : owner();
  const auto batch = std::make_shared<BatchRun>(shard);
  batch->add(request_of(args));
  if (transaction_ != nullptr) {
    co_await transaction_->run(transaction_->participant_of(key_.slot), batch, nullptr);
  } else {
    co_await run_on_lone_node(batch);
  }
  co_return std::string(batch->reply(0));
}

runtime::Async<void> KeyLock::run_on_lone_node(std::shared_ptr<BatchRun> batch) {
  const runtime::Signal ran;
  owner().post([batch, &origin = origin_.loop(), notify = ran.sender(), restore_id = restore_id_,
                lock = crash_ == Crash::all_or_nothing ? slot_lock_ : nullptr](ShardEngine& there) {
    const auto start = [&] { batch->start_locked(origin, notify); };
    if (lock != nullptr) return lock->work_on(there.coordinator(), start);
    start();
    if (restore_id != 0) track_partial_value(there, *batch, restore_id);
  });
  co_await ran;
}

KeyLock::Reply KeyLock::release() {
  QUORATE_ASSERT(is_held());
  using Outcome = TransactionCoordinator::Outcome;
  if (transaction_ == nullptr) {
    release_on_lone_node();
    co_await origin_.await_commit();
    co_return std::string();
  }
  const auto transaction = std::exchange(transaction_, nullptr);
  const Outcome outcome = co_await transaction->end();
  if (outcome == Outcome::refused && is_prepared_) co_return std::string(kNothingDone);
  co_return std::string(outcome == Outcome::uncertain ? kUncertainTransaction : "");
}

runtime::Async<void> KeyLock::abort() {
  QUORATE_ASSERT(is_held() && is_prepared_);
  const auto transaction = std::exchange(transaction_, nullptr);
  co_await transaction->abort();
}

void KeyLock::release_on_lone_node() {
  if (crash_ == Crash::any_prefix) {
    owner().run_or_post([slot = key_.slot](ShardEngine& there) {
      there.store().pins().pin(slot);
      there.store().pins().release(slot);
    });
  }
  std::exchange(slot_lock_, nullptr)->end();
  if (restore_id_ != 0)
    owner().post([](ShardEngine& there) { there.participant().check_branches(); });
}

KeyLock::Reply KeyLock::run_unlocked(Args args) {
  QUORATE_ASSERT(!is_held());
  runtime::Future<std::string> reply(origin_.loop());
  const auto parts = std::make_shared<ReplyParts>(
      1, [set = reply.setter()](const auto& replies) { set(replies[0]); });
  DistributedTransaction::start(origin_, request_of(args), parts->sink(0));
  co_return co_await reply;
}

size_t piece_bytes(ShardEngine& engine) {
  return std::max<size_t>(engine.store().settings().large_collection_bytes / 4, 1);
}

}  // namespace quorate::redis
