// OptimisticRead runs MGET, EXISTS or TOUCH atomically in a cluster, by optimistic concurrency
// control: it takes locks only after a conflict.
//
// It reads all keys with their versions (versioned_reads.h), and then validates the versions. If
// none has changed, the replies were all true at the moment between the two rounds. If one key has
// changed, its new reply is kept and a third round validates the others, so one hot key causes no
// locking. In all other cases the command runs as a DistributedTransaction. Keys that one shard has
// read in one turn need no validation.
//
// A read that is refused with -TRYAGAIN is retried, for five seconds at most. Thread: the origin,
// which is the connection's shard. During a round each KeyRead belongs to the shard of its key.
#pragma once

#include <cstdint>
#include <memory>
#include <vector>

#include "quorate/dispatch/engine/request.h"
#include "quorate/dispatch/routing/request_copies.h"
#include "quorate/protocol/resp/reply_sink.h"
#include "quorate/runtime/async.h"

#include "dispatch/routing/split_request.h"
#include "dispatch/transactions/versioned_reads.h"

namespace quorate::redis {

class ShardEngine;

class OptimisticRead {
 public:
  // REQUIRES: the command does not write, and SplitRequest::divides(request).
  static void start(ShardEngine& origin, const Request& request, std::shared_ptr<ReplySink> sink,
                    RunPerKey run_per_key);

  OptimisticRead(ShardEngine& origin, const Request& request, std::shared_ptr<ReplySink> sink,
                 RunPerKey run_per_key);
  runtime::Async<bool> run();

 private:
  enum class Round : uint8_t { read, validate };

  runtime::Async<ReadResult> read_and_validate();
  // `except` is a key that is left out, or null.
  runtime::Async<ReadResult> run_round(Round round, const KeyRead* except = nullptr);
  void lock();
  void reply();
  const Request& request() const { return request_.request(0); }

  ShardEngine& origin_;
  RequestCopies request_;
  const std::shared_ptr<ReplySink> sink_;
  const RunPerKey run_per_key_;
  std::vector<KeyRead> keys_;
};

}  // namespace quorate::redis
