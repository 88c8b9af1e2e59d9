#include "quorate/dispatch/transactions/key_lock.h"

#include <algorithm>
#include <utility>

#include "quorate/dispatch/transactions/distributed_transaction.h"
#include "quorate/engine/dispatch_env.h"
#include "quorate/protocol/resp/error_reply.h"
#include "quorate/protocol/resp/reply_sink.h"
#include "quorate/runtime/assert.h"

namespace quorate::redis {

KeyLock::KeyLock(DispatchEnv& origin, const Request& request, Crash crash)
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
  const bool is_atomic = crash_ == Crash::all_or_nothing;
  const bool restores = !is_atomic && options_.spec != nullptr && options_.spec->restores;
  const runtime::Status status = co_await driver_.lock(
      {.keys = options_.keys, .is_long = true, .is_atomic = is_atomic, .restores = restores});
  if (!status) co_return error_reply(status.error());
  driver_.keep_keys();
  is_prepared_ = is_atomic && driver_.commits_once();
  driver_.set_prepares(is_prepared_);
  // Yield, so that the first command does not run within the handler of the calling one, such as
  // MIGRATE.
  co_await runtime::yield(origin_.loop());
  co_return std::string();
}

KeyLock::Reply KeyLock::run(Args args) {
  QUORATE_ASSERT(is_held());
  PendingReplies replies(1);
  driver_.add_to(driver_.target_of(key_), request_of(args), replies.sink(0));
  co_await driver_.send_and_receive(replies);
  co_return std::move(replies.all()[0]);
}

KeyLock::Reply KeyLock::release() {
  QUORATE_ASSERT(is_held());
  using Outcome = TransactionDriver::Outcome;
  const Outcome outcome = co_await driver_.end();
  if (outcome == Outcome::refused && is_prepared_) co_return std::string(kNothingDone);
  co_return std::string(outcome == Outcome::uncertain ? kUncertainTransaction : "");
}

runtime::Async<void> KeyLock::abort() {
  QUORATE_ASSERT(is_held() && is_prepared_);
  driver_.refuse_commit();
  co_await driver_.end();
}

KeyLock::Reply KeyLock::run_unlocked(Args args) {
  QUORATE_ASSERT(!is_held());
  runtime::Future<std::string> reply(origin_.loop());
  const auto parts = std::make_shared<ReplyParts>(
      1, [set = reply.setter()](const auto& replies) { set(replies[0]); });
  DistributedTransaction::start(origin_, request_of(args), parts->sink(0));
  co_return co_await reply;
}

size_t piece_bytes(ShardEnv& env) {
  return std::max<size_t>(env.store().settings().large_collection_bytes / 4, 1);
}

}  // namespace quorate::redis
