#include "quorate/dispatch/transactions/distributed_transaction.h"

#include <algorithm>
#include <string>
#include <utility>

#include "quorate/dispatch/routing/linked_keys.h"
#include "quorate/dispatch/transactions/locked_commands.h"
#include "quorate/engine/dispatch_env.h"
#include "quorate/protocol/resp/error_reply.h"
#include "quorate/runtime/assert.h"

#include "dispatch/transactions/shared_transactions.h"

namespace quorate::redis {

using runtime::Async;

// An aborted transaction is repeated for this long, with a pause that grows from zero.
constexpr uint64_t kRepeatTimeoutUs = 5'000'000, kRepeatPauseUsMax = 50'000;

namespace {

// Whether the command reads on all shards, as TS.MRANGE does.
bool is_query(const CommandSpec& spec) {
  return spec.gather == Gather::by_handler && !spec.may_write();
}

}  // namespace

void DistributedTransaction::start(DispatchEnv& origin, const Request& request,
                                   std::shared_ptr<ReplySink> sink, bool any_keys) {
  origin.coroutines().start(std::make_unique<DistributedTransaction>(
      origin, request, std::move(sink), any_keys, nullptr));
}

void DistributedTransaction::start_divisible(DispatchEnv& origin, const Request& request,
                                             std::shared_ptr<ReplySink> sink,
                                             RunPerKey run_per_key) {
  QUORATE_ASSERT(SplitRequest::divides(request));
  origin.coroutines().start(std::make_unique<DistributedTransaction>(
      origin, request, std::move(sink), false, std::move(run_per_key)));
}

bool DistributedTransaction::can_lock_for_read(DispatchEnv& origin, const Request& request) {
  if (!origin.clustered()) return true;
  const cluster::ClusterView& view = *origin.shard_cluster()->view();
  const auto is_writable = [&](const object::Key& key) {
    return view.healthy_replicas(key.slot) >= view.quorum().write;
  };
  return std::ranges::all_of(request.keys, is_writable) &&
         !SplitRequest::must_run_per_key(origin, request);
}

DistributedTransaction::DistributedTransaction(DispatchEnv& origin, Request request,
                                               std::shared_ptr<ReplySink> sink, bool any_keys,
                                               RunPerKey run_per_key)
    : origin_(origin),
      sink_(std::move(sink)),
      any_keys_(any_keys),
      run_per_key_(std::move(run_per_key)),
      databases_(origin.databases()) {
  request.has_scripts = false;  // This flag of an EXEC must not pass to its commands.
  request_ = RequestCopies(request);
}

Async<void> DistributedTransaction::run() {
  Attempt attempt = Attempt::again;
  // A command that follows links to keys which it does not name (linked_keys.h) sets `any_keys_` at
  // once, in a cluster or if it names several keys. One from start_divisible() first tries without,
  // because its two-phase commit can abort if a linked key is missing.
  const bool has_links = follows_links(request());
  if (has_links && !is_divisible() && (origin_.clustered() || request().keys.size() > 1))
    any_keys_ = true;
  if (origin_.clustered() && !any_keys_ && !has_links && sink_->budget() == nullptr) {
    attempt = co_await try_with_others();
    if (attempt == Attempt::again) follow_swapdb();
  }
  const bool may_take_one_step =
      is_divisible() && request().spec->may_write() && !has_links && request().quorums.empty();
  if (attempt == Attempt::again && may_take_one_step) {
    attempt = co_await try_in_one_step();
  }
  while (attempt == Attempt::again) {
    attempt = co_await try_with_locks();
  }
}

Async<DistributedTransaction::Attempt> DistributedTransaction::try_in_one_step() {
  TransactionCoordinator transaction(origin_, request().keys, false);
  if (!transaction.has_one_participant()) co_return Attempt::again;
  const TransactionCoordinator::Ran ran = co_await transaction.run_in_one_step(request());
  if (ran.outcome == TransactionCoordinator::Outcome::refused) co_return Attempt::again;
  co_return reply(TransactionCoordinator::reply_after(ran.outcome, ran.reply));
}

Async<DistributedTransaction::Attempt> DistributedTransaction::try_with_others() {
  const SharedTransactions::Reply text = co_await origin_.participant().shared().run(request());
  co_return text ? reply(*text) : Attempt::again;
}

Async<DistributedTransaction::Attempt> DistributedTransaction::try_with_locks() {
  using Outcome = TransactionDriver::Outcome;
  const CommandSpec& spec = *request().spec;
  TransactionDriver driver(origin_, sink_->budget());
  const runtime::Status status = co_await driver.lock(lock_options());
  if (!status && is_divisible() && SplitRequest::must_run_per_key(origin_, request())) {
    run_per_key_(request(), sink_);
    co_return Attempt::replied;
  }
  if (!status) co_return reply(error_reply(status.error()));
  if (follow_swapdb()) {
    co_await driver.end();
    co_return Attempt::again;
  }

  // A query runs for long, so a lone node narrows its locks from whole slots to the named keys.
  if (is_query(spec) && !any_keys_) driver.keep_keys();
  LockedCommands commands(origin_, driver, any_keys_);
  const std::string text = co_await commands.run(request());

  // A divisible command aborts if any of its parts has failed. For example, one shard may be out of
  // memory while others have prepared their keys.
  const bool has_failed =
      is_divisible() && text.starts_with('-') && !driver.two_phase()->was_refused();
  if (has_failed) driver.refuse_commit();
  const Outcome outcome = co_await driver.end(any_keys_);
  if (lacks_links(request(), text) && !std::exchange(any_keys_, true)) co_return Attempt::again;

  const bool only_reads = is_query(spec) || (is_divisible() && !spec.may_write());
  const bool did_nothing = only_reads ? outcome != Outcome::done : outcome == Outcome::refused;
  const uint64_t now_us = origin_.loop().clock().latest_us();
  if (first_abort_us_ == 0) first_abort_us_ = now_us;
  const uint64_t waited_us = now_us - first_abort_us_;
  // An attempt without effect is repeated, unless it has sent a script to a participant. That
  // script may have crashed the node, and would crash the next leader too.
  if (did_nothing && !has_failed && !driver.has_sent_script() && waited_us < kRepeatTimeoutUs) {
    co_await runtime::delay(origin_.loop(), std::min(waited_us, kRepeatPauseUsMax));
    co_return Attempt::again;
  }
  co_return reply(TransactionCoordinator::reply_after(outcome, text));
}

TransactionDriver::Options DistributedTransaction::lock_options() {
  const CommandSpec& spec = *request().spec;
  TransactionDriver::Options options{.keys = request().keys,
                                     .any_keys = any_keys_,
                                     .is_long = spec.transfers_value || is_query(spec),
                                     .request = &request()};
  if (!is_divisible()) return options;
  options.stop_locking_if = [this](ErrorCode refusal) {
    return !SplitRequest::may_retry(origin_, request(), refusal) ||
           SplitRequest::must_run_per_key(origin_, request());
  };
  return options;
}

// Updates the request and returns true if a SWAPDB has run since its keys were computed. Any locks
// that it has taken are then on the wrong keys.
bool DistributedTransaction::follow_swapdb() {
  if (databases_ == origin_.databases()) return false;
  request_.follow({databases_, origin_.databases(), origin_.placement()});
  databases_ = origin_.databases();
  return true;
}

DistributedTransaction::Attempt DistributedTransaction::reply(std::string_view text) {
  sink_->replied(text);
  return Attempt::replied;
}

}  // namespace quorate::redis
