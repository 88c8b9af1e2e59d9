// TransactionDriver locks keys, runs commands on the shards that own them, and commits. It is the
// one place that chooses the protocol of a transaction.
//
// In a cluster a TransactionCoordinator runs two-phase commit. A lone node locks slots (SlotLock),
// and its commands take effect at once. It cannot abort, and its commit always succeeds. After a
// crash it has all changes of a transaction or none.
//
// A successful lock() must be followed by end(), unless the shard shuts down.
// Thread: the origin, which is the shard where the transaction began.
#pragma once

#include <memory>
#include <optional>
#include <span>
#include <vector>

#include "quorate/coordinator/locks/slot_lock.h"
#include "quorate/dispatch/transactions/pending_replies.h"
#include "quorate/dispatch/transactions/transaction_coordinator.h"
#include "quorate/engine/dispatch_env.h"

namespace quorate::redis {

class TransactionDriver {
 public:
  using Outcome = TransactionCoordinator::Outcome;
  struct Options {
    std::span<const object::Key> keys;  // They must stay valid until lock() ends.
    // Whether the commands are allowed to use keys outside `keys`. A lone node then locks all
    // slots, and a cluster takes its script lock.
    bool any_keys = false;
    bool is_long = false;  // The locks are held for many passes of the event loop.
    // Without `is_atomic`, a crash of a lone node may keep a prefix of the commands. With
    // `restores`, the node then removes the key if it has only some pieces of DYN.RESTORE.
    bool is_atomic = true, restores = false;
    // If this is a write, a lone node fails to lock unless its disk accepts the write. In a cluster
    // the transaction uses the request's W, if that is higher than the cluster's.
    const Request* request = nullptr;
    // If set, a lone node that gets its locks without waiting makes the changes since this
    // ChangeLog::mark() a part of the transaction. They must be in the current journal batch.
    std::optional<uint64_t> changes_since = {};
    // See TransactionCoordinator::stop_locking_if(). If it is set, two-phase commit is used even if
    // the node has meanwhile become a lone one.
    TransactionCoordinator::IsFinal stop_locking_if = nullptr;
  };

  // `budget` limits the replies, and may be null.
  explicit TransactionDriver(DispatchEnv& origin, std::shared_ptr<ReplyBudget> budget = nullptr)
      : origin_(origin), budget_(std::move(budget)) {}

  // Locks the keys. On failure nothing is locked, and the error is the text of the client's reply.
  runtime::Async<runtime::Status> lock(Options options);
  // Uses the locks of an enclosing transaction instead of lock(). `outer` is null if that
  // transaction has locked all slots of a lone node.
  void join(std::shared_ptr<TransactionCoordinator> outer) { transaction_ = std::move(outer); }
  bool is_locked() const { return slots_ != nullptr || transaction_ != nullptr; }
  // Returns null on a lone node.
  const std::shared_ptr<TransactionCoordinator>& two_phase() const { return transaction_; }
  // Narrows the locks of a lone node from whole slots to the keys. A cluster locks only keys
  // anyway.
  void keep_keys() const;

  // A target is where a batch of commands runs. On a lone node it is a shard number. In a cluster
  // it is 1 plus the index of a participant, and 0 is the origin, for commands without keys.
  size_t target_of(const object::Key& key) const;
  bool has_one_target(const Request& request) const;
  // Adds the request to the batch of its target, or splits it by key over several batches.
  void add(const Request& request, const std::shared_ptr<ReplySink>& sink);
  void add_to(size_t target, const Request& request, std::shared_ptr<ReplySink> sink);
  // Sends every target its batch, all in parallel.
  void send();
  runtime::Async<void> send_and_receive(PendingReplies& replies);
  // Whether a script was sent to a participant.
  bool has_sent_script() const { return has_sent_script_; }

  // Commits and unlocks, and ends when the client may get its reply
  // (TransactionCoordinator::end()). If a lone node has locked all slots, it does not track
  // changes, so `may_have_written` must say whether to wait for the journal.
  runtime::Async<Outcome> end(bool may_have_written = false);
  // These call the TransactionCoordinator, if there is one. After refuse_commit(), end() aborts.
  void refuse_commit() const;
  void set_prepares(bool on) const;
  bool commits_once() const { return transaction_ != nullptr && transaction_->commits_once(); }

 private:
  // The requests that one target runs next, and the sink for the reply of each.
  struct Batch {
    std::shared_ptr<BatchRun> run;
    std::vector<std::shared_ptr<ReplySink>> sinks;
    // The copies of other shards' keys that the request uses. Such a batch has one request.
    RemoteKeys* remote_keys = nullptr;

    void reply() const;
  };

  runtime::Async<runtime::Status> lock_slots(const Options& options);
  ShardHandle<DispatchEnv> shard_of_target(size_t target) const;
  void run_on_shard(ShardHandle<DispatchEnv> shard, Batch batch);
  static runtime::Async<void> run_at_participant(
      std::shared_ptr<TransactionCoordinator> transaction, size_t participant, Batch batch);

  DispatchEnv& origin_;
  const std::shared_ptr<ReplyBudget> budget_;
  std::shared_ptr<coordinator::SlotLock> slots_;
  std::shared_ptr<TransactionCoordinator> transaction_;
  std::vector<Batch> batches_;  // not yet sent, by target
  uint64_t restore_id_ = 0;     // for track_partial_value() on a lone node, or 0
  uint16_t restore_slot_ = 0;
  bool has_sent_script_ = false;
};

}  // namespace quorate::redis
