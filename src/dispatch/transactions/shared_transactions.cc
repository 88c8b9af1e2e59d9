#include "dispatch/transactions/shared_transactions.h"

#include <algorithm>
#include <array>
#include <boost/unordered/unordered_flat_set.hpp>
#include <utility>
#include <vector>

#include "quorate/dispatch/routing/request_codec.h"
#include "quorate/dispatch/routing/split_request.h"
#include "quorate/dispatch/transactions/transaction_driver.h"
#include "quorate/engine/reply_limit.h"

namespace quorate::redis {
namespace {

using runtime::Async;
using KeyIds = boost::unordered_flat_set<uint64_t>;

constexpr size_t kPartKeysMax = 128, kPartBytesMax = size_t{32} << 10;
constexpr size_t kSharedKeysMax = 512;
constexpr size_t kConsideredPartsMax = 512;
// A client's transaction (a Part) is delayed for batching only while at least kBusyParts others run
// or are expected, and only until kFullParts are waiting.
constexpr size_t kBusyParts = 4, kFullParts = 64;
constexpr uint64_t kWaitForEndUs = 10'000, kWaitForClientsUs = 2'000;

// Whether the command needs nothing from another participant, so that it can be pipelined.
bool is_self_contained(const Request& command) {
  const CommandSpec& spec = *command.spec;
  return !is_about_all(spec) && !runs_script(spec) && !spec.transfers_value &&
         (command.keys.size() <= 1 || SplitRequest::divides(command));
}

}  // namespace

struct SharedTransactions::Part {
  // What this client's transaction does once the shared transaction has tried to lock the keys.
  enum class Next : uint8_t { run, wait, run_alone };

  // Returns the worst LockState of `keys`, which decides whether `commands` can run. A key with
  // blocked clients counts as locked unless an earlier Part has put it into `used`. With
  // `is_prefix`, `commands` is instead truncated before the first key that is not locked.
  LockState fit(const TransactionCoordinator::LockStates& states, KeyIds& used) {
    LockState worst = LockState::locked;
    for (size_t i = 0; i < keys.size(); ++i) {
      const auto at = states.find(keys[i].id());
      if (at == states.end()) continue;
      if (at->second == LockState::has_blocked_clients && !used.contains(at->first)) {
        if (is_prefix) used.insert(at->first);
      } else if (is_prefix) {
        commands = commands.first(i);
        break;
      } else {
        worst = std::max(worst, at->second);
      }
    }
    return commands.empty() ? LockState::unreachable : worst;
  }

  std::span<const Request> commands;
  const std::span<const object::Key> keys;
  const cluster::DatabaseMap databases;  // under which its keys were computed
  const bool is_prefix = false;          // Each command has one key, and is atomic by itself.
  const bool is_exec = false;
  bool is_contended = false;  // It has found a key that it could not lock at once.
  Next next = Next::run_alone;
  TransactionCoordinator::Outcome outcome = TransactionCoordinator::Outcome::refused;
  std::vector<std::string> replies = {};
  runtime::Signal ended = {};
};

struct SharedTransactions::Shared {
  std::vector<Part*> parts, running;
  std::vector<object::Key> keys;  // without duplicates
  std::shared_ptr<TransactionCoordinator> transaction;
  std::shared_ptr<ReplyBudget> budget;  // It is null unless there is only one part.
};

// Whether the request is a small write that can share a transaction with other clients. None can
// while keyspace events for commands are on, because the events of two clients' transactions would
// interleave. Events of expiry and eviction do not matter, because they belong to no command.
bool SharedTransactions::may_share(const Request& request) const {
  const cluster::ClusterView& view = *origin_.shard_cluster()->view();
  const bool has_events =
      origin_.settings().key_event_classes.find_first_not_of("KExe") != std::string::npos;
  return view.may_discard_writes() && !view.conflict_policies().any_sloppy() && !has_events &&
         request.spec->may_write() && request.quorums.empty() && request.origin == 0 &&
         !request.by_internal_client && !request.keys.empty() &&
         request.keys.size() <= kPartKeysMax && request_bytes_max(request) <= kPartBytesMax;
}

Async<SharedTransactions::Reply> SharedTransactions::run(const Request& request) {
  if (!may_share(request)) co_return Reply();
  const bool is_exec = request.spec->code == CommandCode::dyn_exec;
  ExecPlan plan;
  if (is_exec && (!plan.parse(request, origin_) || !plan.watched.empty())) co_return Reply();
  Part part{.commands = is_exec ? plan.commands : std::span(&request, 1),
            .keys = request.keys,
            .databases = origin_.databases(),
            .is_exec = is_exec};
  if (!std::ranges::all_of(part.commands, is_self_contained)) co_return Reply();
  waiting_.push_back(&part);
  schedule(gathering_us());
  co_await part.ended;
  if (part.outcome == TransactionCoordinator::Outcome::refused) co_return Reply();
  std::string reply = is_exec ? "*" + std::to_string(part.replies.size()) + "\r\n" : "";
  for (const std::string& one : part.replies) reply += one;
  co_return std::string(TransactionCoordinator::reply_after(part.outcome, reply));
}

// Runs as many of a pipeline's first requests as fit. All running calls together get a sixteenth of
// a replica's queue, because prepare records bypass flow control. With a reply budget or CLIENT
// TRACKING the transaction is not shared, because it has only one budget and one Request::origin.
PrefixReplies SharedTransactions::run_prefix(std::span<const Request> requests,
                                             std::shared_ptr<ReplyBudget> budget) {
  std::vector<object::Key> keys;
  keys.reserve(requests.size());
  const size_t bytes_max =
      origin_.shard_cluster()->replicator().settings().unacknowledged_bytes_max / 16;
  size_t bytes = 0;
  for (const Request& request : requests) {
    if (prefix_bytes_ + bytes + request_bytes_max(request) > bytes_max) break;
    bytes += request_bytes_max(request);
    keys.push_back(request.keys[0]);
  }
  if (keys.size() <= 1) co_return {};
  prefix_bytes_ += bytes;
  Part part{.commands = requests.first(keys.size()),
            .keys = keys,
            .databases = origin_.databases(),
            .is_prefix = true};
  if (budget == nullptr && requests.front().origin == 0) {
    waiting_.push_back(&part);
    schedule(gathering_us());
  } else {
    auto own = std::make_unique<Shared>(Shared{{&part}, {}, keys, nullptr, std::move(budget)});
    origin_.coroutines().start(run_shared(std::move(own)));
  }
  co_await part.ended;
  prefix_bytes_ -= bytes;
  if (part.outcome == TransactionCoordinator::Outcome::refused) part.replies.clear();
  if (part.outcome == TransactionCoordinator::Outcome::uncertain)
    std::ranges::fill(part.replies, kUncertainTransaction);
  co_return std::move(part.replies);
}

// ---- choosing the parts

// Returns how long to collect further clients' transactions into the next batch. Under load it
// waits for the running ones to end, and then briefly for the next requests of their clients.
uint64_t SharedTransactions::gathering_us() const {
  if (waiting_.size() >= kFullParts) return 0;
  if (running_parts_ >= kBusyParts) return kWaitForEndUs;
  return expected_parts_ >= kBusyParts && waiting_.size() < expected_parts_ ? kWaitForClientsUs : 0;
}

void SharedTransactions::schedule(uint64_t delay_us) {
  if (waiting_.empty() || delay_us >= scheduled_delay_us_) return;
  scheduled_delay_us_ = delay_us;
  origin_.coroutines().start(start_after(delay_us));
}

Async<void> SharedTransactions::start_after(uint64_t delay_us) {
  const uint64_t starts = starts_;
  if (delay_us == 0) {
    co_await runtime::yield(origin_.loop());
  } else {
    co_await runtime::delay(origin_.loop(), delay_us);
  }
  if (starts != starts_) co_return;
  ++starts_;
  scheduled_delay_us_ = UINT64_MAX;
  expected_parts_ = 0;
  start_waiting_parts();
}

// Groups the waiting clients' transactions into at most two shared ones, and starts those. None
// overtakes an earlier one with the same key, so none starves.
void SharedTransactions::start_waiting_parts() {
  std::array next{std::make_unique<Shared>(), std::make_unique<Shared>()};
  KeyIds awaited;
  const auto is_awaited = [&](const object::Key& key) { return awaited.contains(key.id()); };
  std::vector<Part*> skipped;
  bool is_full = false;
  for (; !waiting_.empty() && !is_full && skipped.size() < kConsideredPartsMax;
       waiting_.pop_front()) {
    Part* const part = waiting_.front();
    Shared* const shared = place_for(*part, *next[0], *next[1]);
    if (shared == nullptr || std::ranges::any_of(part->keys, is_awaited)) {
      for (const object::Key& key : part->keys) awaited.insert(key.id());
      skipped.push_back(part);
      continue;
    }
    shared->parts.push_back(part);
    for (const object::Key& key : part->keys) {
      if (users_.try_emplace(key.id(), shared).second) shared->keys.push_back(key);
    }
    is_full = std::max(shared->keys.size(), 2 * shared->parts.size()) >= kSharedKeysMax;
  }
  waiting_.insert(waiting_.begin(), skipped.begin(), skipped.end());
  for (std::unique_ptr<Shared>& shared : next) {
    if (!shared->parts.empty()) origin_.coroutines().start(run_shared(std::move(shared)));
  }
  if (is_full) schedule(0);
}

// Chooses which of the two new shared transactions `part` joins. Returns null if it must wait,
// because a different shared transaction has one of its keys.
SharedTransactions::Shared* SharedTransactions::place_for(const Part& part, Shared& optimistic,
                                                          Shared& contended) const {
  Shared* place = part.is_contended ? &contended : nullptr;
  for (const object::Key& key : part.keys) {
    const auto user = users_.find(key.id());
    if (user == users_.end() || user->second == place) continue;
    if (place != nullptr || user->second->transaction != nullptr) return nullptr;
    place = user->second;
  }
  return place == nullptr ? &optimistic : place;
}

// ---- running them

Async<void> SharedTransactions::run_shared(std::unique_ptr<Shared> shared) {
  running_parts_ += shared->parts.size();
  shared->transaction = std::make_shared<TransactionCoordinator>(origin_, shared->keys, false);
  const bool has_locks = co_await lock(*shared);
  if (has_locks) {
    co_await run_and_commit(*shared);
  }
  running_parts_ -= shared->parts.size();
  end(*shared);
}

// Locks the keys, and decides for each client's transaction (Part) whether it runs now, waits or
// runs alone. Of those that use a key with blocked clients only the first runs, because the blocked
// clients must be served before the next. Returns false if none can run.
Async<bool> SharedTransactions::lock(Shared& shared) {
  const bool waits_for_locks = shared.parts.front()->is_contended;
  if (!origin_.shard_cluster()->view()->may_discard_writes()) co_return false;
  if (waits_for_locks) {
    shared.transaction->stop_locking_if([](runtime::ErrorCode) { return true; });
    const runtime::Status status = co_await shared.transaction->lock();
    if (!status) co_return false;
  }
  const TransactionCoordinator::LockStates states = co_await shared.transaction->try_lock();
  KeyIds used;  // the keys with blocked clients
  for (Part* const part : shared.parts) {
    const LockState worst = part->fit(states, used);
    if (worst == LockState::unreachable || part->databases != origin_.databases()) continue;
    if (worst == LockState::busy && waits_for_locks) continue;
    part->is_contended = worst == LockState::busy;
    part->next = worst == LockState::locked ? Part::Next::run : Part::Next::wait;
    if (part->next != Part::Next::run) continue;
    shared.running.push_back(part);
    for (const object::Key& key : part->keys) {
      if (states.contains(key.id())) used.insert(key.id());
    }
  }
  co_return true;
}

// Runs the commands of `shared.running`, and commits them together. It aborts, and each client's
// requests run again alone, in three cases: a command outside EXEC, such as MSET, fails for a key,
// the replies together exceed the limit for one reply, or a pipelined request needs_own_routing().
Async<void> SharedTransactions::run_and_commit(Shared& shared) {
  size_t count = 0;
  for (const Part* const part : shared.running) count += part->commands.size();
  PendingReplies replies(count);
  TransactionDriver driver(origin_, shared.budget);
  driver.join(shared.transaction);
  size_t next = 0;
  for (const Part* const part : shared.running) {
    for (const Request& command : part->commands) driver.add(command, replies.sink(next++));
  }
  co_await driver.send_and_receive(replies);

  bool must_abort = shared.running.empty();
  size_t bytes = 0;
  next = 0;
  for (Part* const part : shared.running) {
    for (const Request& command : part->commands) {
      const std::string& reply = part->replies.emplace_back(std::move(replies.all()[next++]));
      bytes += reply.size();
      const bool has_failed = part->is_prefix ? needs_own_routing(command, reply)
                                              : !part->is_exec && reply.starts_with('-');
      must_abort = must_abort || has_failed || bytes > reply_bytes_max(origin_);
    }
  }
  if (std::ranges::all_of(shared.running, &Part::is_prefix)) shared.transaction->skip_syncs();
  if (must_abort) driver.refuse_commit();
  const auto outcome = co_await driver.end();
  for (Part* const part : shared.running) part->outcome = outcome;
}

// Ends a shared transaction. Each Part that must wait for a key is queued again. The coroutines of
// the others are resumed, which destroys those Part objects.
void SharedTransactions::end(const Shared& shared) {
  for (const object::Key& key : shared.keys) {
    const auto user = users_.find(key.id());
    if (user != users_.end() && user->second == &shared) users_.erase(user);
  }
  expected_parts_ = waiting_.size() + shared.parts.size();
  std::vector<Part*> repeated;
  for (Part* const part : shared.parts) {
    if (std::exchange(part->next, Part::Next::run_alone) == Part::Next::wait) {
      repeated.push_back(part);
    } else {
      part->ended.sender()();
    }
  }
  waiting_.insert(waiting_.begin(), repeated.begin(), repeated.end());
  schedule(repeated.empty() ? gathering_us() : 0);
}

}  // namespace quorate::redis
