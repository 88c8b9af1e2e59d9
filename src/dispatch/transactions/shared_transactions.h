// SharedTransactions is a form of group commit. It runs the small distributed transactions that
// begin together on a shard as one, so that they share their messages, their locks and their commit
// (docs/internals/distributed-transactions.md, "Shared transactions").
//
// A client's transaction is a *part* of the shared one. The parts run one after the other, in the
// order of their arrival. A part whose keys cannot be locked at once is left out, so that it delays
// no other. Such parts then wait for their locks together, and run alone if that fails too.
// Consecutive requests of a pipeline can be a part too, a *prefix*. It is not left out, but ends
// before the first key that cannot be locked.
//
// Thread: the origin shard's.
#pragma once

#include <boost/unordered/unordered_flat_map.hpp>
#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <string>

#include "quorate/dispatch/transactions/ordered_prefix.h"
#include "quorate/dispatch/transactions/transaction_coordinator.h"
#include "quorate/engine/dispatch_env.h"

namespace quorate::redis {

class SharedTransactions {
 public:
  using Reply = std::optional<std::string>;

  explicit SharedTransactions(DispatchEnv& origin) : origin_(origin) {}

  // Runs the request in one transaction with those of other clients. Returns the reply, or nothing
  // if the request has had no effect and must run as a transaction of its own. REQUIRES: the
  // request stays valid until the coroutine ends, and ShardEnv::coroutines() owns the caller.
  runtime::Async<Reply> run(const Request& request);
  // See commit_prefix().
  PrefixReplies run_prefix(std::span<const Request> requests, std::shared_ptr<ReplyBudget> budget);

 private:
  struct Part;
  struct Shared;

  bool may_share(const Request& request) const;
  uint64_t gathering_us() const;
  void schedule(uint64_t delay_us);
  runtime::Async<void> start_after(uint64_t delay_us);
  void start_waiting_parts();
  Shared* place_for(const Part& part, Shared& optimistic, Shared& contended) const;
  runtime::Async<void> run_shared(std::unique_ptr<Shared> shared);
  runtime::Async<bool> lock(Shared& shared);
  runtime::Async<void> run_and_commit(Shared& shared);
  void end(const Shared& shared);

  DispatchEnv& origin_;
  std::deque<Part*> waiting_;
  boost::unordered_flat_map<uint64_t, Shared*> users_;  // which one uses each Key::id()
  size_t prefix_bytes_ = 0;  // of the requests of all prefixes that have not ended
  size_t running_parts_ = 0, expected_parts_ = 0;
  uint64_t starts_ = 0;                       // counts the calls of start_waiting_parts()
  uint64_t scheduled_delay_us_ = UINT64_MAX;  // the shortest one for the next call
};

}  // namespace quorate::redis
