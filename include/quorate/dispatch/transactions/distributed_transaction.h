// DistributedTransaction atomically runs a command, or the commands of a MULTI/EXEC, whose keys are
// not all available at the origin, which is the shard of the client's connection.
//
// It locks all keys (TransactionDriver), runs the commands (LockedCommands), and commits. An
// attempt that has changed nothing is repeated. The reply is -UNCERTAIN if a failure leaves the
// outcome unknown.
//
// Thread: the origin shard's.
#pragma once

#include <cstdint>
#include <memory>
#include <string_view>

#include "quorate/dispatch/routing/request_copies.h"
#include "quorate/dispatch/routing/split_request.h"
#include "quorate/dispatch/transactions/transaction_driver.h"
#include "quorate/engine/dispatch_env.h"
#include "quorate/protocol/resp/reply_sink.h"
#include "quorate/runtime/async.h"

namespace quorate::redis {

class DistributedTransaction {
 public:
  // Starts the transaction. `sink` gets the reply once the changes have committed. `any_keys` is
  // for a MULTI/EXEC that may use keys that it does not name.
  static void start(DispatchEnv& origin, const Request& request, std::shared_ptr<ReplySink> sink,
                    bool any_keys = false);
  // Like start(), in a cluster, for MSET, DEL and the other commands that SplitRequest divides.
  // Such a command changes nothing if it fails for one of its keys. It is handed to `run_per_key`
  // if its keys cannot be locked and SplitRequest::must_run_per_key().
  static void start_divisible(DispatchEnv& origin, const Request& request,
                              std::shared_ptr<ReplySink> sink, RunPerKey run_per_key);
  // Whether a multi-key read can lock its keys to be atomic. In a cluster each key needs a write
  // quorum, and SplitRequest::must_run_per_key() must be false. Else the caller reads key by key.
  static bool can_lock_for_read(DispatchEnv& origin, const Request& request);

  DistributedTransaction(DispatchEnv& origin, Request request, std::shared_ptr<ReplySink> sink,
                         bool any_keys, RunPerKey run_per_key);
  runtime::Async<void> run();

 private:
  enum class Attempt : uint8_t { replied, again };

  const Request& request() const { return request_.request(0); }
  bool is_divisible() const { return run_per_key_ != nullptr; }
  runtime::Async<Attempt> try_in_one_step();
  runtime::Async<Attempt> try_with_others();
  runtime::Async<Attempt> try_with_locks();
  TransactionDriver::Options lock_options();
  bool follow_swapdb();
  Attempt reply(std::string_view text);

  DispatchEnv& origin_;
  const std::shared_ptr<ReplySink> sink_;
  bool any_keys_;                // The commands are allowed to use keys that they do not name.
  const RunPerKey run_per_key_;  // null unless it began with start_divisible()
  RequestCopies request_;
  cluster::DatabaseMap databases_;  // the mapping under which the request's keys were computed
  uint64_t first_abort_us_ = 0;
};

}  // namespace quorate::redis
