#include "quorate/dispatch/transactions/transaction_participant.h"

#include <algorithm>
#include <boost/unordered/unordered_flat_set.hpp>
#include <iterator>
#include <optional>
#include <ranges>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "quorate/dispatch/engine/arguments.h"
#include "quorate/dispatch/engine/remote_keys.h"
#include "quorate/dispatch/engine/shard_engine.h"
#include "quorate/dispatch/routing/batch_run.h"
#include "quorate/dispatch/routing/peer_requests.h"
#include "quorate/dispatch/routing/request_checks.h"
#include "quorate/dispatch/transactions/key_lock.h"
#include "quorate/object/codec.h"
#include "quorate/runtime/log.h"

#include "dispatch/transactions/change_applier.h"
#include "dispatch/transactions/versioned_reads.h"

namespace quorate::redis {
namespace {

// The script lock is the lock of this pseudo slot, to which no key belongs.
constexpr uint16_t kScriptLockSlot = object::kSlots;
constexpr uint64_t kLongLockWaitUs = 2'000'000;
constexpr uint64_t kBranchCheckUs = 500'000;

constexpr std::string_view kMalformed = "ERR this node cannot read what is to be done to the keys";
constexpr std::string_view kLocksLost = "TRYAGAIN the keys are not held any more";
constexpr std::string_view kCoordinatorChanged =
    "TRYAGAIN the coordinator of the keys has just changed";

}  // namespace

// The state of one transaction on this shard.
struct TransactionParticipant::Branch {
  object::NodeId from{};                          // the transaction coordinator's node
  boost::unordered_flat_set<uint64_t> keys;       // locked, by SlotLockTable::id_of()
  std::vector<uint16_t> slots;                    // the slots of these keys
  boost::unordered_flat_set<uint16_t> slot_set;   // the same, for lookups
  boost::unordered_flat_set<uint64_t> announced;  // keys announced to holders of read leases
  std::vector<uint64_t> announcements;
  bool has_script_lock = false;
  // SlotLockTable::arrive() has admitted the branch, which must call depart().
  bool arrived = false;
  // A step is acquiring locks; if the branch ends meanwhile, that step releases the rest.
  bool locking = false;
  bool ended = false;
  bool changed = false;  // it has made changes without the prepare phase
  uint64_t last_step_us = 0;
  uint64_t lost_us = 0;  // since when the transaction coordinator has seemed gone, or 0
  uint64_t begin = 0;    // the journal position when the branch began
  uint64_t origin = 0;   // Request::origin of the prepared commands
  coordinator::PreparedChanges prepared;
  // The database and name of a key that has received some pieces of DYN.RESTORE, but not the last.
  std::optional<std::pair<uint16_t, std::string>> partial;

  explicit Branch(ShardEngine& engine)
      : prepared(engine.store(), engine.coordinator().keys().actors()) {}

  bool has_locked(const object::Key& key) const {
    return keys.contains(coordinator::SlotLockTable::id_of(key));
  }
};

// Handles one step, from its arrival to its response. A step with commands passes through arrive(),
// await_admission(), lock_slots(), load() and run(). A commit step goes to commit().
class TransactionParticipant::Step : public std::enable_shared_from_this<Step> {
 public:
  Step(TransactionParticipant& participant, const object::NodeId& from, Done done)
      : participant_(participant),
        from_(from),
        engine_(participant.engine_),
        run_(std::make_shared<BatchRun>(engine_)),
        done_(std::move(done)) {}

  bool decode(std::string_view bytes) {
    object::ByteReader in(run_->store_encoded(bytes));
    transaction_id_ = in.fixed64();
    flags_ = in.byte();
    for (uint64_t left = in.count(2); left > 0 && in.ok(); --left) {
      const uint64_t db = in.varint();
      const std::string_view name = in.sized();
      if (db >= engine_.settings().databases) return false;
      keys_.push_back(object::Key::of(name, static_cast<uint16_t>(db), engine_.hash_seed()));
    }
    if (has(kCommit)) {
      applier_ = std::make_shared<ChangeApplier>(engine_, coordinator::decode_changes(in));
      return in.finished() && keys_.empty();
    }
    if (has(kRemoteKeys)) remote_keys_ = RemoteKeys::decode(in);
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

  void start() {
    if (has(kCommit)) return commit();
    if (has(kBeginBranch) && has(kPrepare))
      participant_.abort_earlier_incarnations(from_, transaction_id_);
    const auto known = participant_.branches_.find(transaction_id_);
    if (known != participant_.branches_.end()) {
      branch_ = known->second;
    } else if (has(kBeginBranch) &&
               !(participant_.closed_ && from_ != engine_.shard_cluster()->view()->self_id())) {
      branch_ = std::make_shared<Branch>(engine_);
      branch_->from = from_;
      branch_->begin = engine_.store().journal().end_position();
      participant_.branches_[transaction_id_] = branch_;
      participant_.schedule_check();
    } else {
      return refuse(kLocksLost);
    }
    branch_->last_step_us = engine_.loop().clock().monotonic_us();
    std::ranges::copy_if(keys_, std::back_inserter(keys_to_lock_),
                         [&](const object::Key& key) { return !branch_->has_locked(key); });
    const bool takes_script_lock = has(kTakeScriptLock) && !branch_->has_script_lock;
    if (keys_to_lock_.empty() && !takes_script_lock) return run();
    if (branch_->locking || (is_no_wait() && is_contended())) return refuse(kLockedByOthers);
    branch_->locking = waits_ = true;
    std::ranges::sort(keys_to_lock_, {}, &object::Key::slot);
    arrive(takes_script_lock);
    if (!waits_) return;
    registered_ = is_no_wait();
    for (size_t i = 0; registered_ && i < keys_to_lock_.size(); ++i) {
      participant_.no_wait_steps_[coordinator::SlotLockTable::id_of(keys_to_lock_[i])] =
          weak_from_this();
    }
    start_lock_timeout();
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

  coordinator::Admission& admission() { return engine_.shard_cluster()->admission(); }
  bool has(uint8_t flag) const { return (flags_ & flag) != 0; }
  bool is_here(const object::Key& key) const { return engine_.store().shape().owns(key.slot); }
  coordinator::SlotLockTable& lock_table() { return engine_.coordinator().lock_table(); }

  bool is_no_wait() const { return has(kPrepare) && has(kNoWait) && !has(kLongWait); }
  bool restores_piece() const {
    return run_->size() == 1 && run_->request(0).spec->full_name == "dyn.restore";
  }
  bool is_contended() {
    return std::ranges::any_of(
        std::span(keys_to_lock_).subspan(locked_), [&](const object::Key& key) {
          return lock_table().taken(key) ||
                 participant_.no_wait_steps_.contains(coordinator::SlotLockTable::id_of(key));
        });
  }
  // The timeout ends deadlocks. It is extended for a step that makes progress loading cold keys.
  void start_lock_timeout() {
    uint64_t timeout_us = has(kTakeScriptLock) || has(kLongWait) ? kLongLockWaitUs : kLockWaitUs;
    if (has(kPrepare) && has(kNoWait) && has(kLongWait)) timeout_us /= 2;
    engine_.run_after(timeout_us, [self = weak_from_this(), waiting = waiting_keys_] {
      const auto step = self.lock();
      if (step == nullptr || !step->waits_) return;
      const bool advances = step->waiting_keys_ != 0 && step->waiting_keys_ < waiting;
      advances ? step->start_lock_timeout() : step->refuse(kLockedByOthers);
    });
  }
  void stop_waiting() {
    waits_ = false;
    if (!std::exchange(registered_, false)) return;
    for (const object::Key& key : keys_to_lock_)
      participant_.no_wait_steps_.erase(coordinator::SlotLockTable::id_of(key));
  }

  void arrive(bool takes_script_lock) {
    auto arrived = [self = shared_from_this(), takes_script_lock] {
      self->branch_->arrived = true;
      takes_script_lock ? self->acquire_script_lock() : self->await_admission();
    };
    branch_->arrived ? arrived() : lock_table().arrive(std::move(arrived));
  }
  void acquire_script_lock() {
    lock_table().acquire(kScriptLockSlot, {}, [self = shared_from_this()] {
      self->branch_->has_script_lock = true;
      self->await_admission();
    });
  }
  // Admits the keys before they are locked, because changes that are on their way to a key may need
  // its lock. Each key is admitted separately, because there may never be a moment at which all are
  // free.
  void await_admission() {
    if (is_over()) return;
    waiting_keys_ = 1;
    const auto admitted = [self = shared_from_this()](const runtime::Status& status) {
      if (!status) {
        const runtime::Error& error = status.error();
        self->refuse(error.code != 0 ? load_error_text(error) : error.message);
      }
      if (--self->waiting_keys_ == 0) self->lock_slots();
    };
    // An MSET in one step is a blind write. It needs no quorum read, and its replication proves
    // that the slot promises were still valid.
    const bool blind = !has(kPrepare) && has(kEndBranch) && run_->size() == 1 &&
                       run_->request(0).spec->full_name == "mset";
    admission().on_requests_arrived();
    for (size_t i = 0; i < keys_to_lock_.size(); ++i) {
      const object::Key& key = keys_to_lock_[i];
      engine_.store().prefetch_ahead(
          i, keys_to_lock_.size(), storage::ShardStore::For::look_up,
          [this](size_t at) -> const object::Key& { return keys_to_lock_[at]; });
      const bool passes =
          admission().pass(key, Need::change, {}) &&
          (blind || admission().is_current(key, coordinator::Admission::Certainty::to_read));
      if (passes) continue;
      ++waiting_keys_;
      admission().admit({&key, 1}, blind ? Need::change : Need::read_and_change, {}, admitted);
    }
    admitted({});
  }
  // Locks the keys in the order of their slots. There may be thousands, so a lock that is granted
  // at once continues this loop instead of recursing.
  void lock_slots() {
    while (!is_over()) {
      const auto rest = std::span(keys_to_lock_).subspan(locked_);
      if (rest.empty()) return load();
      const uint16_t slot = rest.front().slot;
      const std::span keys(rest.begin(),
                           std::ranges::upper_bound(rest, slot, {}, &object::Key::slot));
      if (engine_.coordinator().ready(keys)) {
        lock(keys);
        continue;
      }
      in_loop_ = true;
      lock_table().acquire(slot, keys, [self = shared_from_this(), keys, slot] {
        self->lock(keys);
        self->lock_table().release(slot);
        if (!std::exchange(self->in_loop_, false)) self->lock_slots();
      });
      if (std::exchange(in_loop_, false)) return;
    }
  }
  // REQUIRES: the keys are of one slot, and no other command uses them.
  void lock(std::span<const object::Key> keys) {
    locked_ += keys.size();
    for (const object::Key& key : keys) {
      const auto other = participant_.no_wait_steps_.find(coordinator::SlotLockTable::id_of(key));
      const auto step = other == participant_.no_wait_steps_.end() ? nullptr : other->second.lock();
      if (step != nullptr && step.get() != this) step->refuse(kLockedByOthers);
    }
    participant_.lock(*branch_, keys);
  }
  void load() {
    stop_waiting();
    waiting_keys_ = 1;
    const auto loaded = [self = shared_from_this()](const runtime::Status& status) {
      if (!status) self->refuse("ERR " + status.error().message);
      if (--self->waiting_keys_ != 0 || self->is_over()) return;
      self->branch_->locking = false;
      self->run();
    };
    for (const object::Key& key : keys_) {
      if (!engine_.store().needs_load(key)) continue;
      ++waiting_keys_;
      engine_.store().load(key, loaded);
    }
    loaded({});
  }

  // Returns whether the step has responded or its branch has ended, and cleans up in that case.
  bool is_over() {
    if (branch_->ended) refuse(kLocksLost);
    if (done_) return false;
    branch_->locking = false;
    if (branch_->ended) participant_.release(*branch_);
    return true;
  }

  void run() {
    coordinator::ShardCluster& cluster = *engine_.shard_cluster();
    // A branch without changes must still coordinate its slots when it ends, or its reads may be
    // stale. For a branch with changes, their replication proves that.
    const bool must_lead = !keys_.empty() || (has(kEndBranch) && !branch_->changed);
    if (must_lead && !admission().rely_on(branch_->slots)) {
      if (has(kEndBranch)) participant_.end(transaction_id_);
      return refuse(kCoordinatorChanged);
    }
    if (has(kPrepare) && run_->size() != 0) {
      branch_->origin = run_->request(0).origin;
      branch_->prepared.begin();
      run_->run_locked();
      branch_->prepared.end();
    } else {
      const uint64_t changes = cluster.replicator().changes_made();
      run_->run_locked();
      branch_->changed = branch_->changed || cluster.replicator().changes_made() != changes;
    }
    if (restores_piece() && run_->reply(0) == reply::kOk) {
      branch_->partial.emplace(keys_[0].db, keys_[0].name);
      if (same_name(run_->request(0).args[4], "LAST")) branch_->partial.reset();
    }
    if (!has(kEndBranch)) return announce_and_respond();
    participant_.end(transaction_id_);
    respond_when_replicated(branch_->begin);
  }

  // Holders of read leases do not see the locks, so they must know of the keys before any other
  // branch of the transaction can commit. A script locks its keys by steps without requests.
  void announce_and_respond() {
    bool may_write = run_->size() == 0;
    for (size_t i = 0; i < run_->size(); ++i) {
      may_write = may_write || run_->request(i).spec->may_write();
    }
    std::vector<object::Key> keys;
    std::ranges::copy_if(keys_, std::back_inserter(keys), [&](const object::Key& key) {
      return may_write && branch_->announced.insert(coordinator::SlotLockTable::id_of(key)).second;
    });
    if (keys.empty()) return respond_and_keep_locks();
    branch_->announcements.push_back(engine_.shard_cluster()->replica_reads().grants().announce(
        keys, [self = shared_from_this()] { self->respond_and_keep_locks(); }));
  }

  void respond_and_keep_locks() {
    auto done = [self = shared_from_this()] { self->respond(Outcome::done); };
    if (restores_piece()) {
      // The next piece also waits for the replicas that are not needed for the write quorum.
      return engine_.coordinator().after_turn(engine_.loop(), [self = shared_from_this(), done] {
        self->admission().when_send_window_opens(self->keys_[0].slot, done);
      });
    }
    // Only one piece of a large value is in flight to the replicas at a time, because the writes of
    // other clients queue behind it.
    const bool in_pieces = remote_keys_ != nullptr && remote_keys_->wants_more();
    in_pieces ? engine_.coordinator().after_turn(engine_.loop(), std::move(done))
              : engine_.coordinator().after_journal(std::move(done));
  }

  // Applies prepared changes: at once if the keys are still locked and coordinated here, and
  // otherwise after admission, like any other write. A one-phase commit is refused in that case.
  void commit() {
    const auto known = participant_.branches_.find(transaction_id_);
    if (known != participant_.branches_.end()) branch_ = known->second;
    applier_->decode([self = shared_from_this()](const runtime::Status& status) {
      if (!status) return self->refuse("ERR " + status.error().message);
      const bool active =
          self->branch_ != nullptr && !self->branch_->ended && !self->branch_->locking;
      const auto is_locked = [&](const object::Key& key) { return self->branch_->has_locked(key); };
      const bool known = active && std::ranges::all_of(self->applier_->keys(), is_locked);
      if (known && self->admission().rely_on(self->applier_->slots())) {
        return self->apply_changes();
      }
      // Other commands get the locked keys before the changes are admitted, and must see them.
      // After a failover the step also has the changes of keys that the failed node had locked.
      if (active && !self->has(kOnePhase)) self->applier_->apply_as_replica(is_locked);
      if (active) self->participant_.end(self->transaction_id_);
      if (self->has(kOnePhase)) return self->refuse(kCoordinatorChanged);
      self->admission().admit(self->applier_->keys(), Need::change, {},
                              [self](const runtime::Status& admitted) {
                                if (admitted) return self->apply_changes();
                                self->refuse(admitted.error().message);
                              });
    });
  }
  void apply_changes() {
    const uint64_t begin = engine_.store().journal().end_position();
    // A commit record has decided the outcome, so no election may discard these changes.
    coordinator::Replicator& replicator = engine_.shard_cluster()->replicator();
    replicator.set_changes_loose(!has(kOnePhase));
    const auto status = applier_->commit(branch_ == nullptr ? 0 : branch_->origin);
    replicator.set_changes_loose(false);
    if (!status) return refuse("ERR " + status.error().message);
    if (branch_ != nullptr) branch_->prepared.clear();
    if (has(kEndBranch)) participant_.end(transaction_id_);
    respond_when_replicated(begin);
  }

  void respond_when_replicated(uint64_t begin) {
    const uint64_t end = engine_.store().journal().end_position();
    engine_.coordinator().after_turn(engine_.loop(), [self = shared_from_this(), begin, end] {
      const auto& write_quorum = self->engine_.shard_cluster()->replicator().write_quorum();
      self->respond(write_quorum.timed_out(begin, end) ? Outcome::uncertain : Outcome::done);
    });
  }

  void respond(Outcome outcome) {
    std::string response;
    object::ByteWriter out(response);
    out.byte(static_cast<uint8_t>(outcome) | (has(kPrepare) ? kPrepared : 0));
    for (size_t i = 0; i < run_->size(); ++i) out.sized(run_->reply(i));
    if (has(kPrepare)) coordinator::encode_changes(branch_->prepared.take_new(), out);
    if (remote_keys_ != nullptr) remote_keys_->encode_requests(out);
    if (done_) std::exchange(done_, nullptr)(response);
  }

  TransactionParticipant& participant_;
  const object::NodeId from_;
  ShardEngine& engine_;
  const std::shared_ptr<BatchRun> run_;
  Done done_;  // null after the response
  uint64_t transaction_id_ = 0;
  uint8_t flags_ = 0;
  std::vector<object::Key> keys_, keys_to_lock_;  // all keys; those not locked yet, sorted by slot
  std::unique_ptr<RemoteKeys> remote_keys_;
  std::shared_ptr<ChangeApplier> applier_;
  std::shared_ptr<Branch> branch_;
  size_t waiting_keys_ = 0;
  size_t locked_ = 0;        // how many of keys_to_lock_ are locked
  bool waits_ = false;       // it waits for admission or for locks
  bool registered_ = false;  // its keys are in no_wait_steps_
  bool in_loop_ = false;     // lock_slots() is inside its call that acquires a slot
};

TransactionParticipant::~TransactionParticipant() = default;

// ---- at the transaction coordinator

// The lower half is a counter, because random numbers would collide at thousands of transactions a
// second.
uint64_t TransactionParticipant::next_transaction_id() {
  const uint64_t incarnation = std::hash<std::string_view>()(engine_.control().info().run_id);
  return (incarnation << 32) | (engine_.coordinator().next_transaction_id() & UINT32_MAX);
}

// ---- at a participant

void TransactionParticipant::serve(cluster::PeerCalls& calls) {
  calls.serve(cluster::PeerService::transaction_step,
              [this](const object::NodeId& from, std::string_view step,
                     cluster::PeerCalls::Reply reply) { handle_step(from, step, reply); });
  records_.serve(calls);
  serve_versioned_reads(engine_, calls);
  serve_piece_support(calls);
}

bool TransactionParticipant::has_locked(uint64_t transaction_id, const object::Key& key) const {
  const auto at = branches_.find(transaction_id);
  return at != branches_.end() && at->second->has_locked(key);
}

bool TransactionParticipant::try_lock(uint64_t transaction_id, const object::Key& key) {
  using coordinator::Admission;
  Admission& admission = engine_.shard_cluster()->admission();
  const auto at = branches_.find(transaction_id);
  const bool is_free = at != branches_.end() && at->second->arrived && !at->second->locking &&
                       !no_wait_steps_.contains(coordinator::SlotLockTable::id_of(key)) &&
                       admission.pass(key, Admission::Need::change, {}) &&
                       admission.is_current(key, Admission::Certainty::to_read);
  if (is_free) lock(*at->second, {&key, 1});
  return is_free;
}

void TransactionParticipant::lock(Branch& branch, std::span<const object::Key> keys) {
  new_ids_.clear();
  for (const object::Key& key : keys) {
    const uint64_t id = coordinator::SlotLockTable::id_of(key);
    if (branch.keys.insert(id).second) new_ids_.push_back(id);
  }
  engine_.coordinator().lock_table().keep(new_ids_);
  const uint16_t slot = keys.front().slot;
  if (!branch.slot_set.insert(slot).second) return;
  engine_.store().pins().retain(slot);
  branch.slots.push_back(slot);
}

bool TransactionParticipant::has_unprepared_changes() const {
  return std::ranges::any_of(branches_, [](const auto& of) { return of.second->changed; });
}

void TransactionParticipant::handle_step(const object::NodeId& from, std::string_view step,
                                         Done done) {
  const auto step_handler = std::make_shared<Step>(*this, from, std::move(done));
  step_handler->decode(step) ? step_handler->start() : step_handler->refuse(kMalformed);
}

void TransactionParticipant::end(uint64_t transaction_id) {
  const auto at = branches_.find(transaction_id);
  if (at == branches_.end()) return;
  const std::shared_ptr<Branch> branch = at->second;
  branches_.erase(at);
  branch->ended = true;
  for (const uint64_t number : branch->announcements) {
    engine_.shard_cluster()->replica_reads().grants().end_announcement(number);
  }
  branch->locking ? unlock_keys(*branch) : release(*branch);
  engine_.clients().check_drained();
}

// Ends a branch whose transaction coordinator is gone. That node can no longer remove a key that it
// has restored in part, so the participant does.
void TransactionParticipant::abort_orphaned(uint64_t transaction_id) {
  const auto at = branches_.find(transaction_id);
  if (at == branches_.end()) return;
  const Branch& branch = *at->second;
  if (branch.partial && engine_.shard_cluster()->admission().rely_on(branch.slots)) {
    const auto& [db, name] = *branch.partial;
    const object::Key key = object::Key::of(name, db, engine_.hash_seed());
    const std::string_view args[] = {"del", name};
    BatchRun removal(engine_);
    removal.add({.spec = engine_.commands().find(args), .args = args, .keys = {&key, 1}, .db = db});
    removal.run_locked();
  }
  end(transaction_id);
}

void TransactionParticipant::unlock_keys(Branch& branch) {
  for (const uint16_t slot : std::exchange(branch.slots, {})) engine_.store().pins().release(slot);
  const coordinator::SlotLockTable::KeyIds keys(branch.keys.begin(), branch.keys.end());
  branch.keys.clear();
  branch.slot_set.clear();
  engine_.coordinator().lock_table().unlock(keys);
}

void TransactionParticipant::release(Branch& branch) {
  unlock_keys(branch);
  coordinator::SlotLockTable& lock_table = engine_.coordinator().lock_table();
  if (std::exchange(branch.has_script_lock, false)) lock_table.release(kScriptLockSlot);
  if (std::exchange(branch.arrived, false)) lock_table.depart();
}

void TransactionParticipant::begin_prepare(uint64_t transaction_id, uint64_t origin) {
  const auto at = branches_.find(transaction_id);
  if (at == branches_.end()) return;
  at->second->origin = origin;
  at->second->prepared.begin();
}

TransactionChanges TransactionParticipant::end_prepare(uint64_t transaction_id) {
  const auto at = branches_.find(transaction_id);
  if (at == branches_.end()) return {};
  at->second->prepared.end();
  return at->second->prepared.take_new();
}

void TransactionParticipant::abort_earlier_incarnations(const object::NodeId& node,
                                                        uint64_t transaction_id) {
  if (std::exchange(incarnations_[node], transaction_id >> 32) == transaction_id >> 32) return;
  std::vector<uint64_t> earlier;
  for (const auto& [of, branch] : branches_) {
    const bool is_earlier = of >> 32 != transaction_id >> 32;
    if (branch->from == node && is_earlier) earlier.push_back(of);
  }
  for (const uint64_t of : earlier) {
    if (!records_.has(of)) abort_orphaned(of);
  }
}

bool TransactionParticipant::has_slot_moved(const Branch& branch) const {
  const cluster::ClusterView& view = *engine_.shard_cluster()->view();
  return std::ranges::any_of(branch.slots,
                             [&](uint16_t slot) { return !view.self_coordinates(slot); });
}

std::vector<uint16_t> TransactionParticipant::before_promises() {
  records_.apply_to_replicas();
  std::vector<uint16_t> withheld;
  for (const auto& [transaction_id, branch] : branches_) {
    if (branch->prepared.empty() || !has_slot_moved(*branch)) continue;
    withheld.insert(withheld.end(), branch->slots.begin(), branch->slots.end());
  }
  return withheld;
}

// Ends the read-only branches with a slot that another node coordinates now. Their reads are no
// longer valid, and they could deadlock: the new coordinator's changes would wait here for the
// keys, while the transaction waits for that node. A branch with prepared changes stays, because
// its transaction may have committed.
void TransactionParticipant::end_branches_of_moved_slots() {
  std::vector<uint64_t> moved;
  for (const auto& [transaction_id, branch] : branches_) {
    if (!branch->changed && branch->prepared.empty() && has_slot_moved(*branch))
      moved.push_back(transaction_id);
  }
  for (const uint64_t transaction_id : moved) end(transaction_id);
}

// A healthy node that sends nothing at all is busy with a long command, perhaps of this
// transaction.
bool TransactionParticipant::is_abandoned(const Branch& branch, uint64_t now_us) {
  coordinator::ShardCluster& cluster = *engine_.shard_cluster();
  if (!cluster.seems_reachable(branch.from)) return true;
  const bool is_busy = branch.from != cluster.view()->self_id() &&
                       now_us >= cluster.calls().received_us(branch.from) + kLockLeaseUs / 2;
  return now_us > branch.last_step_us + (is_busy ? cluster::CallTimeout::kBusyUsMax : kLockLeaseUs);
}

// A transaction whose coordinator is gone has no effect unless it has committed. Another node may
// have its commit record and deliver the changes, so the locks are kept for kTakeoverGraceUs.
void TransactionParticipant::check_branches() {
  end_branches_of_moved_slots();
  records_.complete_late_transactions();
  const uint64_t now = engine_.loop().clock().monotonic_us();
  std::vector<uint64_t> lost;
  for (const auto& [transaction_id, branch] : branches_) {
    if (!is_abandoned(*branch, now)) {
      branch->lost_us = 0;
    } else if (branch->lost_us == 0) {
      branch->lost_us = now;
    } else if (now > branch->lost_us + kTakeoverGraceUs) {
      lost.push_back(transaction_id);
    }
  }
  for (const uint64_t transaction_id : lost) {
    spdlog::warn("A transaction's locks are released because its coordinator does not respond");
    abort_orphaned(transaction_id);
  }
}

void TransactionParticipant::schedule_check() {
  if (timer_ != nullptr || branches_.empty()) return;
  timer_ = engine_.loop().start_timer(kBranchCheckUs, 0, [this] {
    const auto timer = std::move(timer_);
    check_branches();
    schedule_check();
  });
}

}  // namespace quorate::redis
