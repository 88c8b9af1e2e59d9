#include "dispatch/transactions/transaction_step.h"

#include <algorithm>
#include <functional>
#include <iterator>
#include <memory>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "quorate/dispatch/listeners/key_waits.h"
#include "quorate/dispatch/messages/turn_effects.h"
#include "quorate/dispatch/routing/batch_run.h"
#include "quorate/dispatch/routing/command_runner.h"
#include "quorate/dispatch/routing/peer_requests.h"
#include "quorate/dispatch/routing/request_checks.h"
#include "quorate/engine/arguments.h"
#include "quorate/engine/dispatch_env.h"
#include "quorate/engine/remote_keys.h"
#include "quorate/object/codec.h"
#include "quorate/object/wire.h"
#include "quorate/protocol/resp/error_reply.h"

#include "dispatch/transactions/change_applier.h"
#include "dispatch/transactions/partial_value.h"

namespace quorate::redis {
namespace {

constexpr uint64_t kLongLockWaitUs = 2'000'000;

constexpr std::string_view kMalformed = "ERR this node cannot decode the transaction's request";

std::unexpected<runtime::Error> locks_lost() {
  return runtime::fail(ErrorCode::try_again, "the transaction no longer holds its locks");
}

std::unexpected<runtime::Error> leader_changed() {
  return runtime::fail(ErrorCode::try_again, "the coordinator of the keys has just changed");
}

std::unexpected<runtime::Error> locked_by_others() {
  return runtime::fail(ErrorCode::locked, std::string(TransactionParticipant::kLockedByOthers));
}

}  // namespace

using runtime::Async;

// Handles one step, from its arrival to its response. A step that waits for a lock may be refused
// meanwhile, by its timeout or by another step. The wait cannot be cancelled, so the coroutine ends
// only when the lock is granted.
class TransactionStep {
  using Participant = TransactionParticipant;
  using Branch = TransactionBranch;
  using Done = Participant::Done;
  using Outcome = Participant::Outcome;

 public:
  TransactionStep(TransactionParticipant& participant, const object::NodeId& from,
                  cluster::PeerService service, Done done)
      : participant_(participant),
        from_(from),
        service_(service),
        env_(participant.env_),
        run_(std::make_shared<BatchRun>(env_)),
        done_(std::move(done)) {}

  DispatchEnv& env() { return env_; }

  bool decode(std::string_view bytes) {
    object::ByteReader in(run_->store_encoded(bytes));
    transaction_id_ = in.fixed64();
    flags_ = in.byte();
    for (uint64_t left = in.count(2); left > 0 && in.ok(); --left) {
      const uint64_t location = in.varint();
      keys_.push_back(object::Key::at(location, in.sized(), env_.hash_seed()));
      if (keys_.back().db >= env_.settings().databases) return false;
    }
    if (has(Participant::kCommit)) {
      applier_ = std::make_unique<ChangeApplier>(env_, wire::read<TransactionChanges>(in));
      return in.finished() && keys_.empty();
    }
    if (has(Participant::kRemoteKeys))
      remote_keys_ = std::make_unique<RemoteKeys>(wire::read<RemoteKeys>(in));
    std::vector<std::string_view> args;
    while (in.ok() && in.remaining() > 0) {
      if (decode_peer_request(in, *run_, args, remote_keys_.get()) == 0) return false;
    }
    run_->seal();
    for (size_t i = 0; i < run_->size(); ++i) {
      const auto keys = run_->request(i).keys;
      if (keys.empty()) return false;
      for (size_t k = 0; k < keys.size(); ++k) {
        const bool away =
            remote_keys_ != nullptr && (k >= remote_keys_->size() || remote_keys_->away(k));
        if (!away) keys_.push_back(keys[k]);
      }
    }
    const bool fits =
        remote_keys_ == nullptr || (run_->size() == 1 && !keys_.empty() &&
                                    remote_keys_->size() == run_->request(0).keys.size());
    return in.ok() && fits &&
           std::ranges::all_of(keys_, [&](const auto& key) { return is_here(key); });
  }

  Async<void> run() {
    const runtime::Status status = co_await choose_handler();
    if (!status) refuse(error_text(status.error()));
  }

  void refuse(std::string_view text) {
    stop_waiting();
    if (!done_) return;
    std::string response(1, static_cast<char>(Outcome::refused));
    response += text;
    std::exchange(done_, nullptr)(response);
  }

 private:
  using Need = coordinator::Admission::Need;
  enum class Waiting : uint8_t {
    no,
    for_locks,   // or for the admission of the keys
    registered,  // the same, and its keys are in no_wait_steps_
  };

  Async<runtime::Status> choose_handler() {
    if (service_ == cluster::PeerService::transaction_try_lock) return lock_free_keys();
    return has(Participant::kCommit) ? commit() : lock_and_run();
  }

  // Locks the keys that are free, and reports the state of each. It needs no lease and no quorum
  // read, because before the transaction replies it commits in each key's term, which proves that
  // this node was still the leader.
  Async<runtime::Status> lock_free_keys() {
    if (!open_branch() || branch_->locking) co_return locks_lost();
    const std::vector<object::Key> keys = std::exchange(keys_, {});
    const bool has_arrived = co_await lock_and_load();
    if (!has_arrived) co_return runtime::Status();
    std::string response(1, static_cast<char>(Outcome::done));
    for (const object::Key& key : keys) {
      LockState state = LockState::busy;
      if (branch_->has_locked(key) || participant_.lock_if_free(*branch_, key)) {
        state =
            env_.key_waits().has_waiters(key) ? LockState::has_blocked_clients : LockState::locked;
      } else if (env_.store().needs_load(key)) {
        env_.store().load(key, [](const runtime::Status&) {});  // It is for the next attempt.
      }
      response += static_cast<char>(state);
    }
    std::exchange(done_, nullptr)(response);
    co_return runtime::Status();
  }

  Async<runtime::Status> lock_and_run() {
    if (!open_branch()) co_return locks_lost();
    std::ranges::copy_if(keys_, std::back_inserter(keys_to_lock_),
                         [&](const object::Key& key) { return !branch_->has_locked(key); });
    if (!keys_to_lock_.empty() || takes_script_lock()) {
      if (branch_->locking || (is_no_wait() && is_contended())) {
        co_return locked_by_others();
      }
      Async<bool> locking = lock_and_load();
      locking.start();
      Async<void> timeout;
      if (waiting_ != Waiting::no) {
        if (is_no_wait()) register_keys();
        timeout = refuse_at_timeout();
        timeout.start();
      }
      const bool has_keys = co_await locking;
      if (!has_keys) co_return runtime::Status();  // It has been refused.
    }

    if (runtime::Status ran = run_commands(); !ran) co_return ran;
    if (has(Participant::kEndBranch)) {
      participant_.end(transaction_id_);
      co_return co_await respond_when_replicated(branch_->begin);
    }
    co_await await_journal_or_replicas();
    respond(Outcome::done);
    co_return runtime::Status();
  }

  bool open_branch() {
    if (has(Participant::kBeginBranch) && has(Participant::kPrepare))
      participant_.abort_earlier_incarnations(from_, transaction_id_);
    branch_ = participant_.find_branch(transaction_id_);
    if (branch_ == nullptr) {
      const bool is_closed =
          participant_.closed_ && from_ != env_.shard_cluster()->view()->self_id();
      if (!has(Participant::kBeginBranch) || is_closed) return false;
      const bool is_loose = service_ == cluster::PeerService::transaction_step;
      branch_ = std::make_shared<Branch>(
          env_, from_, is_loose ? Branch::Protocol::loose : Branch::Protocol::intents);
      participant_.branches_[transaction_id_] = branch_;
      participant_.schedule_check();
    }
    branch_->last_step_us = env_.loop().clock().monotonic_us();
    return true;
  }

  coordinator::Admission& admission() { return env_.shard_cluster()->admission(); }
  bool has(uint8_t flag) const { return (flags_ & flag) != 0; }
  bool is_here(const object::Key& key) const { return env_.store().shape().owns(key.slot); }
  coordinator::SlotLockTable& lock_table() { return env_.scheduler().lock_table(); }

  bool is_no_wait() const {
    return has(Participant::kPrepare) && has(Participant::kNoWait) && !has(Participant::kLongWait);
  }
  bool takes_script_lock() const {
    return has(Participant::kTakeScriptLock) && !branch_->has_script_lock;
  }
  bool restores_piece() const {
    return run_->size() == 1 && run_->request(0).spec->code == CommandCode::dyn_restore;
  }
  bool is_contended() {
    return std::ranges::any_of(
        std::span(keys_to_lock_).subspan(locked_), [&](const object::Key& key) {
          return lock_table().taken(key) || participant_.no_wait_steps_.contains(key.id());
        });
  }

  // ---- locking

  // Locks the keys, and loads those on disk. Returns false if the request was refused meanwhile.
  Async<bool> lock_and_load() {
    branch_->locking = true;
    waiting_ = Waiting::for_locks;
    std::ranges::sort(keys_to_lock_, {}, &object::Key::slot);
    const runtime::Signal granted;
    if (!branch_->arrived) {
      lock_table().arrive(granted.sender());
      co_await granted;
      branch_->arrived = true;
    }
    if (takes_script_lock()) {
      lock_table().acquire(kScriptLockSlot, {}, granted.sender());
      co_await granted;
      branch_->has_script_lock = true;
    }
    if (is_over()) co_return false;

    // The keys pass Admission before they are locked. Admission may wait for changes from other
    // replicas, and applying those may need the key's lock.
    const runtime::Channel<runtime::Status> key_is_ready;
    for (unadmitted_ = admit_keys(key_is_ready.sender()); unadmitted_ > 0; --unadmitted_) {
      const runtime::Status status = co_await key_is_ready;
      if (status) continue;
      refuse(admission_error_text(status.error()));
    }

    for (;;) {
      if (is_over()) co_return false;
      const std::span<const object::Key> keys = next_slot_to_lock();
      if (keys.empty()) break;
      const bool is_free = env_.scheduler().ready(keys);
      if (!is_free) {
        lock_table().acquire(keys[0].slot, keys, granted.sender());
        co_await granted;
      }
      lock(keys);
      if (!is_free) lock_table().release(keys[0].slot);
    }
    stop_waiting();

    for (size_t loading = load_keys(key_is_ready.sender()); loading > 0; --loading) {
      const runtime::Status status = co_await key_is_ready;
      if (!status) refuse("ERR " + status.error().message);
    }
    if (is_over()) co_return false;
    branch_->locking = false;
    co_return true;
  }

  // Refuses the request if it still waits for its locks after a timeout, which ends deadlocks. The
  // timeout restarts while keys are still being admitted, as when they are loaded from disk.
  Async<void> refuse_at_timeout() {
    uint64_t timeout_us = has(Participant::kTakeScriptLock) || has(Participant::kLongWait)
                              ? kLongLockWaitUs
                              : Participant::kLockWaitUs;
    if (has(Participant::kPrepare) && has(Participant::kNoWait) && has(Participant::kLongWait))
      timeout_us /= 2;
    for (bool advances = true; advances;) {
      const size_t before = unadmitted_;
      co_await runtime::delay(env_.loop(), timeout_us);
      advances = unadmitted_ != 0 && unadmitted_ < before;
    }
    if (waiting_ != Waiting::no) refuse(error_text(locked_by_others().error()));
  }
  void register_keys() {
    waiting_ = Waiting::registered;
    for (const object::Key& key : keys_to_lock_) participant_.no_wait_steps_[key.id()] = this;
  }
  void stop_waiting() {
    if (std::exchange(waiting_, Waiting::no) != Waiting::registered) return;
    for (const object::Key& key : keys_to_lock_) participant_.no_wait_steps_.erase(key.id());
  }

  // Starts the admission of the keys that cannot pass at once, and returns their number. `admitted`
  // is called once for each. They are admitted separately, because there may never be a moment at
  // which all are free.
  size_t admit_keys(const runtime::Channel<runtime::Status>::Sender& admitted) {
    // An MSET that is the whole transaction reads nothing, so it needs no quorum read. Its
    // replication proves that the term was still the latest.
    const bool blind = !has(Participant::kPrepare) && has(Participant::kEndBranch) &&
                       run_->size() == 1 && run_->request(0).spec->code == CommandCode::mset;
    admission().on_requests_arrived();
    size_t count = 0;
    for (size_t i = 0; i < keys_to_lock_.size(); ++i) {
      const object::Key& key = keys_to_lock_[i];
      env_.store().prefetch_ahead(
          i, keys_to_lock_.size(), storage::ShardStore::For::look_up,
          [this](size_t at) -> const object::Key& { return keys_to_lock_[at]; });
      const bool passes =
          admission().pass(key, Need::change, {}) &&
          (blind || admission().is_current(key, coordinator::Admission::Certainty::to_read));
      if (passes) continue;
      ++count;
      admission().admit({&key, 1}, blind ? Need::change : Need::read_and_change, {}, admitted);
    }
    return count;
  }
  // Returns the keys of the lowest slot that is not locked yet.
  std::span<const object::Key> next_slot_to_lock() const {
    const auto rest = std::span(keys_to_lock_).subspan(locked_);
    if (rest.empty()) return {};
    return {rest.begin(), std::ranges::upper_bound(rest, rest[0].slot, {}, &object::Key::slot)};
  }
  // Locks the keys, and refuses other kNoWait requests that wait for one of them. REQUIRES: the
  // keys are of one slot, and no other command uses them.
  void lock(std::span<const object::Key> keys) {
    locked_ += keys.size();
    for (const object::Key& key : keys) {
      const auto other = participant_.no_wait_steps_.find(key.id());
      if (other == participant_.no_wait_steps_.end() || other->second == this) continue;
      other->second->refuse(error_text(locked_by_others().error()));
    }
    participant_.lock(*branch_, keys);
  }
  // Starts to load the keys that are on disk, and returns their number. `loaded` is called once for
  // each.
  size_t load_keys(const runtime::Channel<runtime::Status>::Sender& loaded) {
    size_t count = 0;
    for (const object::Key& key : keys_) {
      if (!env_.store().needs_load(key)) continue;
      ++count;
      env_.store().load(key, loaded);
    }
    return count;
  }

  // Returns true if the request has had its response, which is a refusal if the transaction has
  // ended here. It then clears `locking`, and releases the locks of an ended transaction.
  bool is_over() {
    if (branch_->ended) refuse(error_text(locks_lost().error()));
    if (done_) return false;
    branch_->locking = false;
    if (branch_->ended) participant_.release(*branch_);
    return true;
  }

  // ---- running commands

  runtime::Status run_commands() {
    coordinator::ShardCluster& cluster = *env_.shard_cluster();
    // This node must lead the transaction's slots here if the request uses keys. It must also lead
    // them when the request ends a transaction without applied changes, whose reads could be stale.
    // If there are applied changes, their replication proves the leadership.
    const bool must_lead =
        !keys_.empty() || (has(Participant::kEndBranch) && !branch_->has_unprepared_changes);
    if (must_lead &&
        (!admission().rely_on(branch_->slots) || !join_terms() || run_->has_obsolete_key())) {
      if (has(Participant::kEndBranch)) participant_.end(transaction_id_);
      return leader_changed();
    }
    // A key counts as locked while another transaction has a prepare record on it. A request
    // without commands checks even the keys that it already holds, because it may be the retry of a
    // lock request that this check has refused without unlocking them.
    const auto has_intent = [this](const object::Key& key) { return admission().has_intent(key); };
    if (std::ranges::any_of(run_->size() == 0 ? keys_ : keys_to_lock_, has_intent)) {
      return locked_by_others();
    }
    if (has(Participant::kPrepare) && run_->size() != 0) {
      branch_->origin = run_->request(0).origin;
      if (env_.clustered()) env_.effects().capture(&messages_);
      const bool is_prepared = prepare_commands();
      env_.effects().capture(nullptr);
      if (is_prepared) return {};
      participant_.end(transaction_id_);
      return runtime::fail(misconf_text(env_.store().write_refusal()));
    }
    const uint64_t changes = cluster.replicator().changes_made();
    run_->run_locked();
    branch_->has_unprepared_changes =
        branch_->has_unprepared_changes || cluster.replicator().changes_made() != changes;
    const bool is_restoring = restores_piece() || (branch_->partial && run_->size() == 1);
    if (is_restoring && branch_->protocol == Branch::Protocol::intents)
      track_partial_value(env_, *run_, transaction_id_);
    if (restores_piece() && run_->reply(0) == reply::kOk) {
      branch_->partial = repair::KeyName::of(keys_[0]);
      if (same_name(run_->request(0).args[4], "LAST")) branch_->partial.reset();
    }
    return {};
  }

  // Runs the commands without making their changes visible. Returns false if the disk has no room
  // for a piece of a large value.
  bool prepare_commands() {
    coordinator::PreparedChanges& prepared = branch_->prepared;
    const bool adds_part = remote_keys_ != nullptr && remote_keys_->is_continuation();
    if (branch_->protocol == Branch::Protocol::loose || (!adds_part && !restores_piece())) {
      prepared.begin();
      run_->run_locked();
      prepared.end();
      return true;
    }
    const object::Key& key = keys_.back();
    const bool is_spilled = prepared.prepare_piece(key, [this] { run_->run_locked(); });
    if (adds_part && remote_keys_->is_last_use() && remote_keys_->wants_more())
      return add_part(key);
    if (is_spilled) spill_of(key);
    return true;
  }

  // Adds a piece of a large value that no later command of the transaction reads, and that the
  // command has therefore not applied. It goes straight to the hidden spill key (value_spill.h), so
  // that a list which is larger than memory does not accumulate in the branch.
  bool add_part(const object::Key& key) {
    const std::string_view listed = remote_keys_->part();
    const uint64_t expiry_ms =
        remote_keys_->open(0, run_->request(0).keys[0], env_.store()).expiry_ms();
    const auto spill = std::ranges::find(branch_->spills, key, &ValueSpill::key);
    if (spill != branch_->spills.end() && spill->is_drained())
      return spill->write_elements(listed, expiry_ms);
    const bool is_spilled = branch_->prepared.prepare_piece(key, [&] {
      coordinator::KeySpace& space = env_.scheduler().keys();
      coordinator::KeyRef to = space.open(key);
      add_listed_elements(space, listed, expiry_ms, to);
      env_.runner().discard_events();
    });
    if (!is_spilled) return true;
    ValueSpill& begun = spill_of(key);
    return !branch_->prepared.is_divisible(key) || begun.drain(branch_->prepared);
  }

  ValueSpill& spill_of(const object::Key& key) {
    const auto known = std::ranges::find(branch_->spills, key, &ValueSpill::key);
    if (known != branch_->spills.end()) return *known;
    const storage::CommitId commit{transaction_id_, branch_->next_round};
    return branch_->spills.emplace_back(
        env_, key, storage::spill_owner_id(key.slot, commit, branch_->spills_begun++));
  }

  bool join_terms() {
    const coordinator::Terms& terms = env_.shard_cluster()->terms();
    const auto joins = [&](const object::Key& key) { return branch_->join_term(terms, key.slot); };
    return !branch_->has_lost_term(terms) && std::ranges::all_of(keys_, joins);
  }

  // Waits for the journal before the response. A piece of a large value also waits for room in the
  // replicas' queues, because the writes of other clients queue behind it. Without kPrepare the
  // piece must commit first, so that only one is in flight.
  Async<void> await_journal_or_replicas() {
    const bool is_piece =
        restores_piece() || (remote_keys_ != nullptr && remote_keys_->wants_more());
    const runtime::Signal done;
    if (is_piece && !has(Participant::kPrepare)) {
      env_.scheduler().after_turn(env_.loop(), done.sender());
    } else {
      env_.scheduler().after_journal(done.sender());
    }
    co_await done;
    if (is_piece) {
      // The next piece also waits for the replicas that are not needed for the write quorum.
      admission().send_window().when_open(coordinator::SendWindowQueue::Slots(1, keys_[0].slot),
                                          done.sender());
      co_await done;
    }
  }

  // ---- committing a loose transaction

  // Applies prepared changes. That happens at once if their keys are still locked and this node
  // still leads them. Otherwise a one-phase commit is refused, and any other passes Admission
  // first, like an ordinary write.
  Async<runtime::Status> commit() {
    branch_ = participant_.find_branch(transaction_id_);
    runtime::Status status = co_await applier_->decode();
    if (!status) co_return runtime::fail("ERR " + status.error().message);

    const bool is_active = branch_ != nullptr && !branch_->ended && !branch_->locking;
    const std::function<bool(const object::Key&)> is_locked = [this](const object::Key& key) {
      return branch_->has_locked(key);
    };
    const bool has_locks = is_active && std::ranges::all_of(applier_->keys(), is_locked);
    if (!has_locks || !admission().rely_on(applier_->slots())) {
      // The changes of the locked keys are applied locally before the locks are released, because
      // other commands get those keys first and must see the changes. After a failover the step may
      // also have changes of keys that this branch has not locked.
      if (is_active && !has(Participant::kOnePhase)) applier_->apply_as_replica(is_locked);
      if (is_active) participant_.end(transaction_id_);
      if (has(Participant::kOnePhase)) co_return leader_changed();
      const runtime::Channel<runtime::Status> admitted;
      admission().admit(applier_->keys(), Need::change, {}, admitted.sender());
      status = co_await admitted;
      if (!status) co_return status;
    }

    const uint64_t begin = env_.store().journal().end_position();
    // Unless this is the only participant, the changes are marked so that no election discards
    // them, because other groups may already have applied their parts.
    const auto treatment = has(Participant::kOnePhase) ? Treatment::by_quorum : Treatment::loose;
    status = applier_->commit(branch_ == nullptr ? 0 : branch_->origin, treatment);
    if (!status) co_return runtime::fail("ERR " + status.error().message);
    if (branch_ != nullptr) branch_->prepared.clear();
    if (has(Participant::kEndBranch)) participant_.end(transaction_id_);
    co_return co_await respond_when_replicated(begin);
  }

  // ---- responding

  Async<runtime::Status> respond_when_replicated(uint64_t begin) {
    const uint64_t end = env_.store().journal().end_position();
    co_await env_.await_commit();
    const auto& write_quorum = env_.shard_cluster()->replicator().write_quorum();
    respond(write_quorum.timed_out(begin, end) ? Outcome::uncertain : Outcome::done);
    co_return runtime::Status();
  }

  void respond(Outcome outcome) {
    std::string response;
    object::ByteWriter out(response);
    out.byte(static_cast<uint8_t>(outcome) |
             (has(Participant::kPrepare) ? Participant::kPrepared : 0) |
             (messages_.empty() ? 0 : Participant::kHasMessages));
    if (!messages_.empty()) out.sized(messages_);
    for (size_t i = 0; i < run_->size(); ++i) out.sized(run_->reply(i));
    if (has(Participant::kPrepare)) wire::append(response, branch_->take_new_changes());
    if (remote_keys_ != nullptr) remote_keys_->encode_requests(response);
    if (done_) std::exchange(done_, nullptr)(response);
  }

  TransactionParticipant& participant_;
  const object::NodeId from_;
  const cluster::PeerService service_;
  DispatchEnv& env_;
  const std::shared_ptr<BatchRun> run_;
  Done done_;  // null after the response
  uint64_t transaction_id_ = 0;
  uint8_t flags_ = 0;
  std::vector<object::Key> keys_, keys_to_lock_;  // all keys; those not locked yet, sorted by slot
  std::unique_ptr<RemoteKeys> remote_keys_;
  std::unique_ptr<ChangeApplier> applier_;
  std::shared_ptr<Branch> branch_;
  std::string messages_;  // The transaction publishes them if it commits.
  Waiting waiting_ = Waiting::no;
  size_t unadmitted_ = 0;  // how many keys wait for their admission
  size_t locked_ = 0;      // how many of keys_to_lock_ are locked
};

void handle_step(TransactionParticipant& participant, const object::NodeId& from,
                 cluster::PeerService service, std::string_view step,
                 TransactionParticipant::Done done) {
  auto handler = std::make_unique<TransactionStep>(participant, from, service, std::move(done));
  if (!handler->decode(step)) return handler->refuse(kMalformed);
  ShardEnv& env = handler->env();
  env.coroutines().start(std::move(handler));
}

}  // namespace quorate::redis
