// TransactionCoordinator runs one distributed transaction in a cluster, with two-phase locking and
// two-phase commit (docs/internals/distributed-transactions.md). The participants are the shards,
// of any nodes, that lead the slots of the keys. Each request to a participant is a *step*, and the
// participant's state for the transaction is its *branch* (transaction_participant.h).
//
//   idle ──> locking ──> running ──> committing ──> ended
//                           ^────────────┘ commit_round()
//
// - lock() first sends lock requests to all participants at once, and none of them waits. After a
//   conflict it locks them one by one, in an order that is the same on all nodes, which prevents
//   deadlocks. A participant refuses if a key stays locked for long, or if it is not certain that
//   it leads the slot. Then all locks are released and locking starts again, for five seconds at
//   most.
// - run() sends commands to a participant, which also locks any further keys that they name. Their
//   changes are *prepared*: no other client sees them yet.
// - end() commits with replicated prepare records, the *intents* (intent_commit.h). Where those are
//   not possible, the transaction is *loose*, and only delivers its changes (loose_commit.h). If a
//   step was refused, end() aborts instead.
//
// The locks are leases: the transaction coordinator renews them every second, or the participants
// would release them. The object must outlive its coroutines. Thread: the origin, which is the
// shard where the transaction began.
#pragma once

#include <algorithm>
#include <boost/unordered/unordered_flat_map.hpp>
#include <cstdint>
#include <functional>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "quorate/dispatch/messages/decision_effects.h"
#include "quorate/dispatch/routing/batch_run.h"
#include "quorate/dispatch/routing/destination.h"
#include "quorate/dispatch/transactions/commit_plan.h"
#include "quorate/dispatch/transactions/prepared_keys.h"
#include "quorate/dispatch/transactions/transaction_participant.h"
#include "quorate/engine/dispatch_env.h"
#include "quorate/engine/remote_keys.h"
#include "quorate/runtime/async.h"

namespace quorate::redis {

struct StepRequest;

// The client's reply if the outcome of a transaction is uncertain.
inline constexpr std::string_view kUncertainTransaction =
    "-UNCERTAIN a node failed during the transaction; the command may take effect in whole or in "
    "part\r\n";

// The reply if the transaction was aborted, and is not repeated any more.
inline constexpr std::string_view kNothingDone =
    "-TRYAGAIN the coordinator of the keys has changed: nothing was done\r\n";

class TransactionCoordinator {
 public:
  using Outcome = TransactionParticipant::Outcome;
  struct Ran {
    Outcome outcome = Outcome::refused;
    std::string reply = {};
  };

  // Set `script_lock` for a script that is allowed to use other keys than `keys`. The transaction
  // then takes the cluster's script lock first (TransactionParticipant::kTakeScriptLock).
  TransactionCoordinator(DispatchEnv& origin, std::span<const object::Key> keys, bool script_lock);

  // Whether all keys are in one group and shard, and have one leader.
  bool has_one_participant();
  // Runs the whole transaction in one round trip, instead of the methods below: the participant
  // locks the keys, runs the request and unlocks them. Outcome::refused means that nothing was
  // changed. REQUIRES: has_one_participant().
  runtime::Async<Ran> run_in_one_step(const Request& request);

  // Makes locking fail as soon as `is_final` returns true for a refusal.
  // REQUIRES: locking has not begun.
  using IsFinal = std::move_only_function<bool(runtime::ErrorCode refusal)>;
  void stop_locking_if(IsFinal is_final) { is_final_ = std::move(is_final); }
  // Makes the transaction need the request's W, if that is higher than the cluster's.
  // REQUIRES: locking has not begun.
  void require_copies_for(const Request& request);
  // Locks the keys. On failure nothing is locked, and the error is the text of the client's reply.
  // REQUIRES: the keys and their names stay valid until it ends.
  runtime::Async<runtime::Status> lock();
  // Locks those keys that are free, without waiting. Call it instead of lock() or after it. The
  // result has the keys whose state is not LockState::locked, by Key::id(). REQUIRES:
  // ClusterView::may_discard_writes().
  using LockStates = boost::unordered_flat_map<uint64_t, LockState>;
  runtime::Async<LockStates> try_lock();
  // Locks further keys after lock(). After a failure the transaction cannot commit.
  // REQUIRES: no run() is in flight, and the keys stay valid until it ends.
  runtime::Async<runtime::Status> lock_more(std::span<const object::Key> keys);
  // Returns the index of the participant for the slot, and adds that participant if it is new.
  size_t participant_of(uint16_t slot);
  // Whether the transaction has locked the key on the origin shard itself.
  bool is_here(const object::Key& key) const;
  // Locks one more key of the origin shard, unless that would have to wait.
  bool try_lock_here(const object::Key& key);

  // These two enclose commands that run directly on the origin shard, without run() and without
  // yielding to the event loop. Their changes are prepared like any others. `request_origin` is
  // Request::origin.
  void begin_prepare(uint64_t request_origin);
  void end_prepare();
  // What the next commit does besides changing keys: it publishes messages, and records the reply
  // for the deduplication of retries (a receipt) in the group of the first key.
  DecisionEffects& decision() { return decision_; }
  // Returns the keys with prepared changes, or null if the transaction cannot commit any more.
  // REQUIRES: no run() is in flight.
  runtime::Async<PreparedKeys*> prepared_keys();
  // Returns what the last call of prepared_keys() has listed.
  PreparedKeys& listed_keys() { return prepared_keys_; }
  // Whether flushes and large values can be prepared too, so that the whole transaction commits at
  // its end. It is false if the transaction commits without prepare records (is_loose()), or while
  // a member has an older data format. REQUIRES: locking has begun.
  bool commits_once() const { return commits_once_; }
  // Adds a flush of the databases to the transaction, and discards its prepared changes in them.
  // Returns an error reply, or "". REQUIRES: commits_once(), and no run() is in flight.
  runtime::Async<std::string> flush(std::vector<uint16_t> databases);
  // Drops the search indexes if the transaction has flushed database 0. The commit calls this too.
  runtime::Async<void> drop_flushed_indexes();
  // Whether commit_round() has anything to commit.
  bool has_uncommitted_effects() const { return has_changes() || decision_.receipt; }
  // Commits the changes prepared so far, and keeps the locks. Returns false if it aborts instead. A
  // later failure would leave the transaction half done. So call it only if nothing more is
  // written, if the caller completes its work after a failure, or if commits_once() is false.
  // REQUIRES: no run() is in flight.
  runtime::Async<bool> commit_round();
  // While this is off, run() skips the prepare phase, and changes take effect at once.
  void set_prepares(bool on) { prepares_ = on; }
  // Lets the commit skip the fsyncs between its phases. The caller accepts that a power cut may
  // then undo the transaction in only some groups.
  void skip_syncs() { may_skip_syncs_ = true; }
  uint64_t id() const { return id_.transaction; }

  // Runs the requests of `run` at the participant. Their replies are in `run` afterwards, and are
  // errors if the step was refused. `remote_keys` is null, or belongs to the only request.
  runtime::Async<void> run(size_t participant, std::shared_ptr<BatchRun> run,
                           RemoteKeys* remote_keys);
  // Commits or aborts, releases the locks, and returns when the client may get its reply.
  // Outcome::refused means that the transaction was aborted and changed nothing. Outcome::uncertain
  // means that it may have taken effect, wholly or in part.
  runtime::Async<Outcome> end() { return commit(Locks::release); }
  // Returns the client's reply for this outcome. `reply` is the one that the commands produced.
  static std::string_view reply_after(Outcome outcome, std::string_view reply);
  // Makes end() abort, which drops the prepared changes.
  void refuse_commit() { refused_ = true; }
  // Whether the transaction can no longer commit: a participant has refused a request or has not
  // responded, or refuse_commit() was called.
  bool was_refused() const { return refused_; }
  bool is_loose() const { return is_loose_; }
  // Notes an effect outside run() that an abort cannot undo.
  void note_change() { note(Effects::irrevocable); }

 private:
  using Response = TransactionParticipant::Response;
  enum class State : uint8_t { idle, locking, running, committing, ended };
  // What the transaction has done that an abort cannot undo.
  enum class Effects : uint8_t { none, irrevocable, unknown };
  struct Participant {
    Destination at;
    // Whether the participant was sent a request, and has not been told to release its locks since.
    bool contacted = false;
    std::vector<object::Key> keys = {};  // the keys that the lock phase locks there
    TransactionChanges changes = {};     // prepared there and not yet committed
    // How much prepared_keys_ already covers: the number of entries of `changes`, and the number of
    // changes in the participant's own list.
    size_t listed_slots = 0;
    uint64_t listed_changes = 0;

    bool has_changes() const { return !changes.empty(); }
  };

  void note(Effects effects) { effects_ = std::max(effects_, effects); }
  bool has_changes() const;
  void find_participants();
  bool must_be_loose() const;
  void begin_attempt();
  runtime::Async<runtime::Status> lock_all();
  runtime::Async<bool> lock_in_parallel();
  runtime::Async<runtime::Status> lock_in_order(bool is_contended);
  std::vector<size_t> locking_order();
  void renew_locks();
  // Returns the request with a step's header, to which commands may be appended.
  StepRequest step(size_t participant, uint8_t flags, std::span<const object::Key> keys = {});
  runtime::Async<Outcome> commit(Locks locks);
  runtime::Async<Outcome> commit_branches(Locks locks);
  runtime::Async<bool> await_copies(std::vector<Parcel> branches);
  void release_branches();
  void forget_listed_keys();

  DispatchEnv& origin_;
  const std::span<const object::Key> keys_;
  const bool script_lock_;
  State state_ = State::idle;
  Effects effects_ = Effects::none;
  DecisionEffects decision_;
  storage::CommitId id_;
  bool is_loose_ = false, commits_once_ = false;  // as decided when the attempt began
  bool has_large_values_ = false, may_skip_syncs_ = false;
  bool drops_indexes_ = false;
  IsFinal is_final_;  // null without stop_locking_if()
  std::vector<Participant> participants_;
  PreparedKeys prepared_keys_;
  unsigned copies_ = 0;  // the connection's W if it is higher than the cluster's, and otherwise 0
  boost::unordered_flat_map<uint16_t, size_t> participant_of_slot_;
  std::unique_ptr<runtime::Timer> renewal_;
  bool prepares_ = true;
  bool refused_ = false;  // A step was refused, so the transaction cannot commit.
};

}  // namespace quorate::redis
