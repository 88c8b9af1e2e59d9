// LockedCommands runs a command, or the commands of a MULTI/EXEC, for a transaction or a script
// that has locked their keys. The caller commits and unlocks.
//
// The commands run in order, each on the shard that owns its keys. If several shards own them, the
// command is split into one request per key (SplitRequest), or one shard runs it with copies of the
// other keys (RemoteKeys). RENAME, MOVE and COPY transfer a large value in chunks, and do not block
// the clients of other keys meanwhile.
//
// Thread: the origin, which is the shard where the transaction began.
#pragma once

#include <cstddef>
#include <memory>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "quorate/coordinator/locks/slot_lock.h"
#include "quorate/dispatch/routing/batch_run.h"
#include "quorate/dispatch/routing/multi_transaction.h"
#include "quorate/dispatch/transactions/pending_replies.h"
#include "quorate/dispatch/transactions/transaction_coordinator.h"
#include "quorate/engine/database_move.h"
#include "quorate/engine/remote_keys.h"
#include "quorate/engine/shard_engine.h"
#include "quorate/engine/shard_handle.h"
#include "quorate/protocol/resp/reply_sink.h"
#include "quorate/runtime/async.h"

namespace quorate::redis {

struct LinkStep;

class LockedCommands {
 public:
  struct HeldLocks {
    // On a lone node. It may be null if all slots are locked.
    std::shared_ptr<coordinator::SlotLock> slots = {};
    std::shared_ptr<TransactionCoordinator> transaction = {};  // in a cluster
    bool any_keys = false;  // The commands may use keys that they do not name.
  };

  // `budget` limits the replies, and may be null.
  LockedCommands(ShardEngine& origin, const HeldLocks& locks, std::shared_ptr<ReplyBudget> budget)
      : origin_(origin),
        slot_lock_(locks.slots),
        transaction_(locks.transaction),
        any_keys_(locks.any_keys),
        budget_(std::move(budget)) {}

  // Returns the reply. REQUIRES: it is called once, and the request stays valid until it ends.
  runtime::Async<std::string> run(const Request& request);
  // Adds the request to the batch of its target, or splits it by key over several batches.
  void add(const Request& request, const std::shared_ptr<ReplySink>& sink);
  runtime::Async<void> send_and_receive(PendingReplies& replies);
  // Whether a script was sent to a participant.
  bool has_sent_script() const { return has_sent_script_; }

 private:
  // The requests that one target runs next, and the sink for the reply of each.
  struct Batch {
    std::shared_ptr<BatchRun> run;
    std::vector<std::shared_ptr<ReplySink>> sinks;
    // The copies of other shards' keys that the request uses. Such a batch has one request.
    RemoteKeys* remote_keys = nullptr;
  };
  using Reply = runtime::Async<std::string>;

  runtime::Async<bool> are_watched_keys_unchanged(const Request& exec);
  runtime::Async<void> run_in_order(PendingReplies& replies);
  Reply run_at_origin(Request& command);
  runtime::Async<bool> show_changes_to(const Request& command);
  std::span<const Request> commands_after(const Request& command) const;
  bool is_last_use_of_target(const Request& command) const;
  void apply_client_options(const Request& command);
  void apply_swapdb(const DatabaseMove& move);
  Reply pop_from_first_key(const Request& command);
  runtime::Async<void> run_with_remote_keys(size_t index, PendingReplies& replies);
  runtime::Async<void> transfer_with_links(size_t index, PendingReplies& replies);
  Reply run_steps(const Request& command);
  runtime::Async<runtime::Status> move_keys_of(const std::vector<LinkStep>& steps, uint16_t db);
  runtime::Async<void> fetch(const Request& command, RemoteKeys& remote_keys);
  Reply run_follow_ups(const Request& command, const RemoteKeys& remote_keys, std::string reply);
  void set_prepares(bool on);

  bool has_one_target(const Request& request) const;
  // A target is where a batch runs. On a lone node it is a shard number. In a cluster it is 1 plus
  // the index of a participant, and 0 is the origin, for commands without keys.
  size_t target_of(const object::Key& key) const;
  void add_to(size_t target, const Request& request, std::shared_ptr<ReplySink> sink);
  void send_batches();
  ShardHandle shard_of_target(size_t target) const;
  void run_on_shard(ShardHandle shard, Batch batch);
  static runtime::Async<void> run_at_participant(
      std::shared_ptr<TransactionCoordinator> transaction, size_t participant, Batch batch);

  ShardEngine& origin_;
  const std::shared_ptr<coordinator::SlotLock> slot_lock_;
  const std::shared_ptr<TransactionCoordinator> transaction_;
  const bool any_keys_;
  const std::shared_ptr<ReplyBudget> budget_;
  ExecPlan plan_;  // the parsed MULTI/EXEC, if the request is one
  bool is_exec_ = false;
  std::vector<Request> commands_;
  std::vector<Batch> batches_;  // not yet sent, by target
  bool has_sent_script_ = false;
};

}  // namespace quorate::redis
