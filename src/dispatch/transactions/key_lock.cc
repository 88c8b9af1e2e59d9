#include "quorate/dispatch/transactions/key_lock.h"

#include <algorithm>
#include <utility>

#include "quorate/coordinator/shard_cluster.h"
#include "quorate/dispatch/routing/batch_run.h"
#include "quorate/dispatch/routing/request_checks.h"
#include "quorate/protocol/resp/reply_sink.h"

#include "dispatch/transactions/distributed_transaction.h"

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

ShardEngine& KeyLock::owner() const {
  return origin_.engine(origin_.coordinator().shard_of(key_.slot));
}

Request KeyLock::request_of(Args args) const {
  Request request = options_;
  request.spec = origin_.commands().find(args);
  request.args = args;
  return request;
}

KeyLock::Replied KeyLock::while_busy(Replied replied) {
  busy_ = true;
  return [self = shared_from_this(), replied = std::move(replied)](std::string_view reply) mutable {
    self->busy_ = false;
    self->abandoned_ ? self->abandon() : replied(reply);
  };
}

void KeyLock::abandon() {
  abandoned_ = true;
  if (!busy_ && (slot_lock_ != nullptr || transaction_ != nullptr))
    release([](std::string_view) {});
}

void KeyLock::take(Replied locked) {
  locked = while_busy(std::move(locked));
  if (!origin_.clustered()) return lock_on_lone_node(std::move(locked));
  std::make_shared<TransactionCoordinator>(origin_, options_.keys, false)
      ->take([self = shared_from_this(), locked = std::move(locked)](const runtime::Status& status,
                                                                     const auto& lock) mutable {
        if (!status) return locked("-" + status.error().message + "\r\n");
        self->transaction_ = lock;
        lock->set_prepares(false);
        locked({});
      });
}

void KeyLock::lock_on_lone_node(Replied locked) {
  const auto lock = std::make_shared<coordinator::SlotLock>(
      origin_.coordinator(), options_.keys, coordinator::SlotLockTable::Stay::extended);
  lock->take(false, [self = shared_from_this(), locked = std::move(locked)](
                        const runtime::Status& status, const auto& acquired) mutable {
    const std::string error = status ? "" : "-" + load_error_text(status.error()) + "\r\n";
    if (status) {
      self->slot_lock_ = acquired;
      acquired->keep_keys();
    } else {
      acquired->end();
    }
    if (status && self->crash_ == Crash::any_prefix) {
      // SlotLock has pinned the slot, which would delay checkpoints.
      self->owner().loop().post([&store = self->owner().store(), slot = self->key_.slot] {
        store.pins().retain(slot);
        store.pins().unpin(slot);
      });
    }
    self->origin_.loop().post([error, locked = std::move(locked)]() mutable { locked(error); });
  });
}

void KeyLock::run(Args args, Replied replied) {
  const auto batch = std::make_shared<BatchRun>(transaction_ != nullptr ? origin_ : owner());
  batch->add(request_of(args));
  auto ran = [batch, replied = while_busy(std::move(replied))]() mutable {
    replied(batch->reply(0));
  };
  if (transaction_ != nullptr) {
    return transaction_->run(transaction_->participant_of(key_.slot), batch, nullptr,
                             std::move(ran));
  }
  owner().loop().post([batch, &origin = origin_.loop(), ran = std::move(ran),
                       lock = crash_ == Crash::all_or_nothing ? slot_lock_ : nullptr]() mutable {
    const auto start = [&] { batch->start_locked(origin, std::move(ran)); };
    lock == nullptr ? start() : lock->work_on(batch->engine().coordinator(), start);
  });
}

void KeyLock::release(Replied released) {
  if (transaction_ != nullptr) {
    return std::exchange(transaction_, nullptr)
        ->end([released = std::move(released)](TransactionCoordinator::Outcome outcome) mutable {
          released(outcome == TransactionCoordinator::Outcome::uncertain ? kUncertainTransaction
                                                                         : std::string_view());
        });
  }
  if (crash_ == Crash::any_prefix) {
    const auto pin_again = [&store = owner().store(), slot = key_.slot] {
      store.pins().pin(slot);
      store.pins().release(slot);
    };
    &owner() == &origin_ ? pin_again() : owner().loop().post(pin_again);
  }
  std::exchange(slot_lock_, nullptr)->end();
  origin_.coordinator().after_turn(origin_.loop(),
                                   [released = std::move(released)]() mutable { released({}); });
}

void KeyLock::run_unlocked(Args args, Replied replied) {
  auto done = [replied = std::move(replied)](const auto& replies) mutable { replied(replies[0]); };
  DistributedTransaction::start(origin_, request_of(args),
                                std::make_shared<ReplyParts>(1, std::move(done))->sink(0));
}

size_t piece_bytes(ShardEngine& engine) {
  return std::max<size_t>(engine.store().settings().large_collection_bytes / 4, 1);
}

void serve_piece_support(cluster::PeerCalls& calls) {
  calls.serve(
      cluster::PeerService::piece_support,
      [](const object::NodeId&, std::string_view, cluster::PeerCalls::Reply reply) { reply({}); });
}

}  // namespace quorate::redis
