// TransactionParticipant is this shard's side of distributed transactions in a cluster: it locks
// keys and runs commands for transaction coordinators (transaction_coordinator.h).
//
// The state of one transaction on this shard is its *branch*, and each request from the transaction
// coordinator is a *step*. A step first locks its keys and then prepares its commands: it runs
// them, keeps their changes, and rolls them back before any other command runs. So nothing is
// visible before the commit. Then IntentParticipant commits the changes through replicated prepare
// records, the *intents*. A *loose* transaction has none (loose_commit.h): its changes go to the
// transaction coordinator, and a commit step brings them back. The keys stay locked until the
// branch ends. Other keys of the same slots are not locked.
//
//   step        = transaction id fixed64, flags u8, keys varint, (db varint, name sized)…, then
//                 remote keys, request … | with kCommit: changes
//   remote keys = nothing, or with kRemoteKeys as in remote_keys.h; then there is one request
//   changes     = as in coordinator/values/prepared_changes.h
//   response    = outcome u8, then the text of an error if the step was refused; otherwise the
//                 replies, each sized, the changes if the outcome has kPrepared, and the follow-up
//                 requests for remote keys (remote_keys.h)
//
// A step is refused, without any effect, if this node is not certain that it leads the slots, or if
// the wait for a lock times out. That timeout ends deadlocks: the transaction starts again.
//
// The participant aborts a branch by itself when the node of the transaction coordinator seems to
// be down, has restarted, or sends other messages but no step for kLockLeaseUs. It also does when a
// term ends in which the branch has locks. Later steps are refused. If the transaction had
// committed by then, its intents still have the changes.
//
// Decoding validates all input. Thread: the shard's.
#pragma once

#include <boost/unordered/unordered_flat_map.hpp>
#include <cstdint>
#include <functional>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/cluster/peer_calls.h"
#include "quorate/coordinator/values/prepared_changes.h"
#include "quorate/dispatch/transactions/commit_plan.h"
#include "quorate/object/slot_set.h"
#include "quorate/protocol/resp/error_reply.h"
#include "quorate/runtime/loop.h"

namespace quorate::redis {

class IntentParticipant;
class IntentRecovery;
class RecoveredTransactions;
class DispatchEnv;
class SharedTransactions;
class TransactionStep;
struct TransactionBranch;

// The response to PeerService::transaction_try_lock has one of these for each key, after the
// outcome. `unreachable` is never sent: the transaction coordinator uses it if there is no
// response.
enum class LockState : uint8_t { locked, has_blocked_clients, busy, unreachable };

class TransactionParticipant {
 public:
  static constexpr uint64_t kLockWaitUs = 100'000;     // how long a step waits for locks
  static constexpr uint64_t kLockLeaseUs = 4'000'000;  // how long a branch lasts without a step
  // How long a branch keeps its locks after its transaction coordinator is found to be gone.
  static constexpr uint64_t kTakeoverGraceUs = 300'000;

  // The error text of a step that did not get a lock. It must not change, because the transaction
  // coordinator, which may run another release, recognizes ErrorCode::locked only by this text.
  static constexpr std::string_view kLockedByOthers = "other operations hold the keys";

  // ---- the flags of a step

  // End the branch and unlock its keys after the commands have run.
  static constexpr uint8_t kEndBranch = 1;
  // Take the script lock. Scripts that use undeclared keys cannot lock them in order, so they run
  // one at a time, under a lock that the leader of slot 0 keeps. It implies kLongWait.
  static constexpr uint8_t kTakeScriptLock = 2;
  // Wait much longer than kLockWaitUs for locks, as the holder of the script lock does.
  static constexpr uint8_t kLongWait = 4;
  static constexpr uint8_t kRemoteKeys = 8;
  static constexpr uint8_t kBeginBranch = 16;  // begin the branch; without this flag it must exist
  // With kCommit: one-phase commit. This participant decides: it applies the changes only if their
  // keys are still locked and this node still leads them.
  static constexpr uint8_t kOnePhase = 32;
  // With kPrepare: do not wait for a lock. If kLongWait is set too, do wait, but half as long as a
  // script does, so that in a deadlock with a script this request times out first.
  static constexpr uint8_t kNoWait = 32;
  // Run the commands, record their changes and roll them back. Without this flag they take effect
  // at once. Nothing becomes durable: the vote of two-phase commit is CommitRequest::Kind::prepare.
  static constexpr uint8_t kPrepare = 64;
  static constexpr uint8_t kCommit = 128;  // the step carries prepared changes to apply
  // For a step that commits or ends the branch, `uncertain` means that too few replicas may have
  // the changes.
  enum class Outcome : uint8_t { done = 0, refused = 1, uncertain = 2 };
  // A flag in the outcome byte: the response carries prepared changes.
  static constexpr uint8_t kPrepared = 128;
  // With this flag, the keyspace events of the prepared commands precede the replies.
  static constexpr uint8_t kHasMessages = 64;
  using Done = std::move_only_function<void(std::string_view response)>;

  struct Response {
    Outcome outcome = Outcome::refused;
    std::string body;
    bool lost = false;      // the response was lost, so the step may have run
    bool prepared = false;  // the response has kPrepared
    bool has_messages = false;
    // The node has not responded, whether or not the step has reached it.
    bool call_failed = false;
  };

  explicit TransactionParticipant(DispatchEnv& env);
  ~TransactionParticipant();

  // Returns the id for a transaction that begins on this shard. Its upper half identifies the
  // incarnation of this node.
  uint64_t next_transaction_id();
  SharedTransactions& shared() { return *shared_; }
  // Serves the steps of other nodes, and the other peer services of this folder. REQUIRES: the
  // ShardEnv and `calls` outlive this object.
  void serve(cluster::PeerCalls& calls);
  // From now on, refuses to take part in new transactions of other nodes.
  void close() { closed_ = true; }
  // Handles a step or a commit request from node `from`. `done` may be called before this returns.
  void handle(cluster::PeerService service, const object::NodeId& from, std::string_view request,
              Done done);
  // Returns null if the transaction has no branch here.
  std::shared_ptr<TransactionBranch> find_branch(uint64_t transaction_id) const;
  // Ends the transaction's branch, if it has one, and releases its locks.
  void end(uint64_t transaction_id);
  bool has_locked(uint64_t transaction_id, const object::Key& key) const;
  // Locks one more key for the transaction without a step, unless that would have to wait.
  bool try_lock(uint64_t transaction_id, const object::Key& key);
  // These two enclose commands that the transaction runs directly on this shard, without a step and
  // without yielding to the event loop. end_prepare() rolls their changes back and returns them.
  // `origin` is Request::origin.
  void begin_prepare(uint64_t transaction_id, uint64_t origin);
  TransactionChanges end_prepare(uint64_t transaction_id);
  // Ends the branches whose transaction coordinator is gone or whose slots have moved, and starts
  // the recovery of interrupted commits. Call it when the cluster view has changed; a timer also
  // calls it.
  void check_branches();
  // Returns the slots that must not be handed over to a new leader yet. These are all slots of each
  // transaction that has prepared changes only in memory (Protocol::loose), and has locked a slot
  // that this node no longer leads. If it commits, the new leader must find its changes here.
  object::SlotSet before_handover();
  // Whether an open transaction is writing a large value here, or has made any change without a
  // prepare phase, as the pieces of DYN.RESTORE do.
  bool is_writing_large_value() const;
  size_t size() const { return branches_.size(); }
  // Whether a transaction is being completed after a failure, which may take long.
  bool is_recovering() const;
  const auto& branches() const { return branches_; }

 private:
  using Branch = TransactionBranch;
  friend class TransactionStep;

  // Locks the keys for `branch`. REQUIRES: they are of one slot, and no other command uses them.
  void lock(Branch& branch, std::span<const object::Key> keys);
  // Locks the key unless that would have to wait. REQUIRES: Branch::arrived, and no step of the
  // branch is locking.
  bool lock_if_free(Branch& branch, const object::Key& key);
  bool is_abandoned(const Branch& branch, uint64_t now_us);
  void end_abandoned_branch(uint64_t transaction_id);
  bool has_slot_moved(const Branch& branch) const;
  void end_branches_of_moved_slots();
  void abort_earlier_incarnations(const object::NodeId& node, uint64_t transaction_id);
  void unlock_keys(Branch& branch);
  void release(Branch& branch);
  void schedule_check();

  DispatchEnv& env_;
  const std::unique_ptr<RecoveredTransactions> recovered_;
  const std::unique_ptr<IntentParticipant> intents_;
  const std::unique_ptr<IntentRecovery> recovery_;
  const std::unique_ptr<SharedTransactions> shared_;
  boost::unordered_flat_map<uint64_t, std::shared_ptr<Branch>> branches_;  // by transaction id
  std::unique_ptr<runtime::Timer> timer_;  // runs while there are branches
  // The kNoWait requests that still wait for Admission, by the Key::id() of each of their keys.
  // Such a request is refused when another request locks one of these keys.
  boost::unordered_flat_map<uint64_t, TransactionStep*> no_wait_steps_;
  // For each node, the incarnation that last began a transaction here.
  boost::unordered_flat_map<object::NodeId, uint64_t, cluster::NodeIdHash> incarnations_;
  std::vector<uint64_t> new_ids_;  // scratch
  bool closed_ = false;
};

}  // namespace quorate::redis
