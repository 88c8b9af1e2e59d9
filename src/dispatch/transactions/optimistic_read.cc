#include "quorate/dispatch/transactions/optimistic_read.h"

#include <algorithm>
#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "quorate/dispatch/routing/request_copies.h"
#include "quorate/dispatch/transactions/distributed_transaction.h"
#include "quorate/engine/dispatch_env.h"
#include "quorate/engine/reply_limit.h"
#include "quorate/protocol/resp/error_reply.h"
#include "quorate/runtime/assert.h"
#include "quorate/runtime/mutants.h"

#include "dispatch/transactions/versioned_reads.h"

namespace quorate::redis {
namespace {

constexpr uint64_t kOptimisticTimeoutUs = 5'000'000;
constexpr uint64_t kOptimisticRetryUs = 20'000;

// Runs on the shard of the keys, and posts the result to the origin.
runtime::Async<void> read_for_origin(DispatchEnv& shard, VersionedReads reads,
                                     runtime::Loop& origin,
                                     runtime::Channel<ReadResult>::Sender send) {
  const ReadResult result = co_await read_versioned(shard, std::move(reads));
  origin.post(std::bind_front(std::move(send), result));
}

}  // namespace

using runtime::Async;

class OptimisticRead {
 public:
  OptimisticRead(DispatchEnv& origin, const Request& request, std::shared_ptr<ReplySink> sink,
                 RunPerKey run_per_key)
      : origin_(origin),
        request_(request),
        sink_(std::move(sink)),
        run_per_key_(std::move(run_per_key)) {
    keys_.reserve(request.keys.size());
    for (const object::Key& key : request_.request(0).keys) keys_.push_back({key});
  }

  Async<void> run() {
    const runtime::Clock& clock = origin_.loop().clock();
    const uint64_t deadline_us = clock.monotonic_us() + kOptimisticTimeoutUs;
    for (;;) {
      const ReadResult result = co_await read_and_validate();
      const bool is_late = clock.monotonic_us() + kOptimisticRetryUs > deadline_us;
      if (result.has_replies()) {
        reply();
      } else if (result.outcome == ReadResult::Outcome::needs_locks) {
        lock();
      } else if (SplitRequest::must_run_per_key(origin_, request())) {
        run_per_key_(request(), sink_);
      } else if (is_late ||
                 !SplitRequest::may_retry(origin_, request(), code_in_text(result.error))) {
        sink_->replied("-" + result.error + "\r\n");
      } else {
        co_await runtime::delay(origin_.loop(), kOptimisticRetryUs);
        continue;
      }
      co_return;
    }
  }

 private:
  enum class Round : uint8_t { read, validate };

  const Request& request() const { return request_.request(0); }

  Async<ReadResult> read_and_validate() {
    using Outcome = ReadResult::Outcome;
    Async<ReadResult> round = run_round(Round::read);
    ReadResult result = co_await round;
    if (result.outcome != Outcome::read || runtime::mutant(runtime::Mutant::reads_unvalidated)) {
      co_return result;
    }

    round = run_round(Round::validate);
    result = co_await round;
    const auto changed = std::ranges::count_if(keys_, &KeyRead::changed);
    if (result.outcome != Outcome::read || changed == 0) co_return result;

    if (changed == 1) {
      round = run_round(Round::validate, &*std::ranges::find_if(keys_, &KeyRead::changed));
      result = co_await round;
    }
    if (result.has_replies() && std::ranges::any_of(keys_, &KeyRead::changed)) {
      result.outcome = Outcome::needs_locks;
    }
    co_return result;
  }

  // Reads or validates all keys but `except`, on all their shards in parallel.
  Async<ReadResult> run_round(Round round, const KeyRead* except = nullptr) {
    std::vector<VersionedReads> shards(origin_.shards(), {request(), round == Round::validate});
    for (KeyRead& key : keys_) {
      key.changed = false;
      if (&key != except) shards[origin_.scheduler().shard_of(key.key.slot)].keys.push_back(&key);
    }
    const runtime::Channel<ReadResult> results;
    size_t pending = 0;
    for (unsigned shard = 0; shard < shards.size(); ++shard) {
      if (shards[shard].keys.empty()) continue;
      ++pending;
      origin_.handle(shard).run_or_post([reads = std::move(shards[shard]), &origin = origin_.loop(),
                                         send = results.sender()](DispatchEnv& there) mutable {
        there.coroutines().start(read_for_origin(there, std::move(reads), origin, std::move(send)));
      });
    }
    ReadResult all;
    if (pending > 1) all.outcome = ReadResult::Outcome::read;
    for (; pending > 0; --pending) {
      ReadResult result = co_await results;
      all.add(std::move(result));
    }
    co_return all;
  }

  void lock() {
    if (!DistributedTransaction::can_lock_for_read(origin_, request()))
      return run_per_key_(request(), sink_);
    DistributedTransaction::start_divisible(origin_, request(), sink_, run_per_key_);
  }

  void reply() {
    CombinedReply combined(request().spec->combine, keys_.size());
    for (const KeyRead& key : keys_) combined.add(key.reply);
    const std::string all = std::move(combined).finish();
    ReplyCharge charge;
    charge.use(sink_->budget());
    const bool over_budget = charge.budget() != nullptr && all.size() > charge.size_max(0);
    if (over_budget) charge.budget()->exceed();
    if (!over_budget && all.size() <= reply_bytes_max(origin_)) return sink_->replied(all);
    sink_->replied("-" + std::string(kReplyTooLarge) + "\r\n");
  }

  DispatchEnv& origin_;
  RequestCopies request_;
  const std::shared_ptr<ReplySink> sink_;
  const RunPerKey run_per_key_;
  std::vector<KeyRead> keys_;
};

void start_optimistic_read(DispatchEnv& origin, const Request& request,
                           std::shared_ptr<ReplySink> sink, RunPerKey run_per_key) {
  QUORATE_ASSERT(!request.spec->may_write() && SplitRequest::divides(request));
  origin.coroutines().start(
      std::make_unique<OptimisticRead>(origin, request, std::move(sink), std::move(run_per_key)));
}

}  // namespace quorate::redis
