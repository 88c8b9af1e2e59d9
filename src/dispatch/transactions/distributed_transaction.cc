#include "quorate/dispatch/transactions/distributed_transaction.h"

#include <algorithm>
#include <cerrno>
#include <string>
#include <utility>

#include "quorate/coordinator/locks/slot_lock.h"
#include "quorate/dispatch/routing/linked_keys.h"
#include "quorate/dispatch/routing/request_checks.h"
#include "quorate/dispatch/routing/request_codec.h"
#include "quorate/dispatch/transactions/locked_commands.h"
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

void DistributedTransaction::start(ShardEngine& origin, const Request& request,
                                   std::shared_ptr<ReplySink> sink, bool any_keys) {
  origin.coroutines().start(std::make_unique<DistributedTransaction>(
      origin, request, std::move(sink), any_keys, nullptr));
}

void DistributedTransaction::start_divisible(ShardEngine& origin, const Request& request,
                                             std::shared_ptr<ReplySink> sink,
                                             RunPerKey run_per_key) {
  QUORATE_ASSERT(SplitRequest::divides(request));
  origin.coroutines().start(std::make_unique<DistributedTransaction>(
      origin, request, std::move(sink), false, std::move(run_per_key)));
}

bool DistributedTransaction::can_lock_for_read(ShardEngine& origin, const Request& request) {
  if (!origin.clustered()) return true;
  const cluster::ClusterView& view = *origin.shard_cluster()->view();
  const auto is_writable = [&](const object::Key& key) {
    return view.healthy_replicas(key.slot) >= view.quorum().write;
  };
  return std::ranges::all_of(request.keys, is_writable) &&
         !SplitRequest::must_run_per_key(origin, request);
}

DistributedTransaction::DistributedTransaction(ShardEngine& origin, Request request,
                                               std::shared_ptr<ReplySink> sink, bool any_keys,
                                               RunPerKey run_per_key)
    : origin_(origin),
      sink_(std::move(sink)),
      any_keys_(any_keys),
      run_per_key_(std::move(run_per_key)),
      databases_(origin.databases()) {
  request.has_scripts = false;  // The commands inherit the flags, and are no EXEC themselves.
  request_.add(request);
  request_.seal();
}

Async<void> DistributedTransaction::run() {
  Attempt attempt = Attempt::again;
  // Only a two-phase commit can undo the other parts when one lacks its links.
  const bool has_links = follows_links(request());
  if (has_links && origin_.clustered() && !is_divisible()) any_keys_ = true;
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
    if (origin_.clustered() || is_divisible()) {
      attempt = co_await try_in_cluster();
    } else {
      attempt = co_await try_on_lone_node();
    }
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

Async<DistributedTransaction::Attempt> DistributedTransaction::try_on_lone_node() {
  using coordinator::SlotLock;
  using Stay = coordinator::SlotLockTable::Stay;
  const CommandSpec& spec = *request().spec;
  if (request().keys.size() > 1 && follows_links(request())) any_keys_ = true;
  // A query takes many turns, so it keeps only its keys locked, and not their slots.
  const bool keeps_keys = is_query(spec) && !any_keys_;
  const Stay stay = spec.transfers_value || keeps_keys ? Stay::extended : Stay::brief;
  LockedCommands::HeldLocks locks{.any_keys = any_keys_};
  locks.slots = any_keys_ ? std::make_shared<SlotLock>(origin_.coordinator())
                          : std::make_shared<SlotLock>(origin_.coordinator(), request().keys, stay);
  const runtime::Channel<runtime::Status> locked;
  locks.slots->take(
      spec.has(command_flag::kWrite),
      [send = locked.sender()](const auto& status, const auto&) { send(status); },
      request_bytes_max(request()));
  const runtime::Status status = co_await locked;
  if (status && follow_swapdb()) {
    locks.slots->end();
    co_return Attempt::again;
  }

  std::string text;
  if (status) {
    if (keeps_keys) locks.slots->keep_keys();
    LockedCommands commands(origin_, locks, sink_->budget());
    text = co_await commands.run(request());
  } else {
    const runtime::Error& error = status.error();
    text = "-" +
           (error.errno_value == EROFS ? misconf_text(error.message) : load_error_text(error)) +
           "\r\n";
  }

  const bool has_changed = locks.slots->end(any_keys_);
  if (lacks_links(request(), text) && !std::exchange(any_keys_, true)) co_return Attempt::again;
  if (has_changed) {
    co_await origin_.await_commit();
  }
  co_return reply(text);
}

Async<DistributedTransaction::Attempt> DistributedTransaction::try_in_cluster() {
  using Outcome = TransactionCoordinator::Outcome;
  const std::shared_ptr<TransactionCoordinator> transaction = make_coordinator();
  const runtime::Status status = co_await transaction->lock();
  if (!status && is_divisible() && SplitRequest::must_run_per_key(origin_, request())) {
    run_per_key_(request(), sink_);
    co_return Attempt::replied;
  }
  if (!status) co_return reply(error_reply(status.error()));
  if (follow_swapdb()) {
    co_await transaction->end();
    co_return Attempt::again;
  }

  LockedCommands commands(origin_, {.transaction = transaction, .any_keys = any_keys_},
                          sink_->budget());
  const std::string text = co_await commands.run(request());

  // One shard may be out of memory, for example, while others have prepared their keys.
  const bool has_failed = is_divisible() && text.starts_with('-') && !transaction->was_refused();
  Async<Outcome> ending = has_failed ? transaction->abort() : transaction->end();
  const Outcome outcome = co_await ending;
  if (lacks_links(request(), text) && !std::exchange(any_keys_, true)) co_return Attempt::again;

  const CommandSpec& spec = *request().spec;
  const bool only_reads = is_query(spec) || (is_divisible() && !spec.may_write());
  const bool did_nothing = only_reads ? outcome != Outcome::done : outcome == Outcome::refused;
  const uint64_t now_us = origin_.loop().clock().latest_us();
  if (first_abort_us_ == 0) first_abort_us_ = now_us;
  const uint64_t waited_us = now_us - first_abort_us_;
  // If a node has failed, a script may be the cause, and would crash the next coordinator too.
  if (did_nothing && !has_failed && !commands.has_sent_script() && waited_us < kRepeatTimeoutUs) {
    co_await runtime::delay(origin_.loop(), std::min(waited_us, kRepeatPauseUsMax));
    co_return Attempt::again;
  }
  co_return reply(TransactionCoordinator::reply_after(outcome, text));
}

std::shared_ptr<TransactionCoordinator> DistributedTransaction::make_coordinator() {
  auto transaction = std::make_shared<TransactionCoordinator>(origin_, request().keys, any_keys_);
  transaction->require_copies_for(request());
  if (is_divisible()) {
    transaction->stop_locking_if([this](ErrorCode refusal) {
      return !SplitRequest::may_retry(origin_, request(), refusal) ||
             SplitRequest::must_run_per_key(origin_, request());
    });
  }
  return transaction;
}

// Returns whether a SWAPDB came before the locks. The request then has other keys than were locked.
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
