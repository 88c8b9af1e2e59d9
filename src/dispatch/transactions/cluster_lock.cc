#include "quorate/dispatch/transactions/cluster_lock.h"

#include <algorithm>
#include <iterator>
#include <numeric>
#include <tuple>
#include <utility>

#include "quorate/dispatch/engine/shard_engine.h"
#include "quorate/dispatch/routing/request_codec.h"
#include "quorate/object/codec.h"
#include "quorate/runtime/mutants.h"

#include "dispatch/transactions/step_requests.h"

namespace quorate::redis {
namespace {

constexpr uint64_t kLockTimeoutUs = 5'000'000;
constexpr uint64_t kContendedLockTimeoutUs = 30'000'000;
constexpr uint64_t kLockRetryUs = 5'000;  // the pause is random, up to four times as long
constexpr uint64_t kLockRenewalUs = 1'000'000;

constexpr std::string_view kNothingDone =
    "-TRYAGAIN the coordinator of the keys has changed: nothing was done\r\n";

}  // namespace

ClusterLock::ClusterLock(ShardEngine& origin, std::span<const object::Key> keys, bool script_lock)
    : origin_(origin), keys_(keys), script_lock_(script_lock) {}

void ClusterLock::take(Locked locked) {
  locked_ = std::move(locked);
  const uint64_t now = origin_.loop().clock().monotonic_us();
  deadline_us_ = now + kLockTimeoutUs;
  contention_deadline_us_ = now + kContendedLockTimeoutUs;
  begin();
  script_lock_ || participants_.size() < 2 ? lock_in_order() : lock_in_parallel();
}

size_t ClusterLock::participant_of(uint16_t slot) {
  const auto [at, fresh] = participant_of_slot_.try_emplace(slot, 0);
  if (!fresh) return at->second;
  const Destination to{origin_.shard_cluster()->route(slot, coordinator::Access::change),
                       origin_.coordinator().shard_of(slot)};
  const auto known = std::ranges::find(participants_, to, &Participant::at);
  at->second = static_cast<size_t>(known - participants_.begin());
  if (known == participants_.end()) participants_.push_back({to});
  return at->second;
}

bool ClusterLock::is_here(const object::Key& key) const {
  const auto at = participant_of_slot_.find(key.slot);
  if (at == participant_of_slot_.end()) return false;
  const Destination& participant = participants_[at->second].at;
  return !participant.node && participant.shard == origin_.shard() &&
         origin_.participant().has_locked(id_, key);
}

bool ClusterLock::try_lock_here(const object::Key& key) {
  if (!origin_.participant().try_lock(id_, key)) return false;
  participant_of(key.slot);
  unannounced_.emplace_back(key.db, key.name);
  return is_here(key);
}

// Holders of read leases must know of the keys before the changes of another branch can commit.
void ClusterLock::announce_keys(runtime::Task done) {
  const auto names = std::exchange(unannounced_, {});
  std::vector<object::Key> keys;
  keys.reserve(names.size());
  for (const auto& [db, name] : names) keys.push_back({name, 0, 0, db});
  const auto here =
      std::ranges::find(participants_, Destination{{}, origin_.shard()}, &Participant::at);
  const auto participant = static_cast<size_t>(here - participants_.begin());
  send(participant, step_header(participant, TransactionParticipant::kPrepare, keys),
       [self = shared_from_this(), done = std::move(done)](const Response& response) mutable {
         self->refused_ = self->refused_ || response.outcome != Outcome::done;
         done();
       });
}

bool ClusterLock::has_one_participant() {
  find_participants();
  return participants_.size() == 1;
}

void ClusterLock::run_in_one_step(const Request& request, Ran ran) {
  id_ = origin_.participant().next_transaction_id();
  std::string step = step_header(0, TransactionParticipant::kEndBranch, {});
  encode_request(request, step);
  send(0, std::move(step),
       [self = shared_from_this(), ran = std::move(ran)](const Response& response) mutable {
         if (response.outcome == Outcome::refused) {
           self->abort([](Outcome) {});
           return ran(response.lost ? Outcome::uncertain : Outcome::refused, {});
         }
         object::ByteReader in(response.body);
         const std::string_view reply = in.sized();
         ran(reply.empty() ? Outcome::uncertain : response.outcome, reply);
       });
}

// ---- locking

void ClusterLock::find_participants() {
  if (!participants_.empty()) return;
  if (script_lock_) participant_of(0);
  for (const object::Key& key : keys_) {
    const size_t participant = participant_of(key.slot);
    participants_[participant].keys.push_back(key);
  }
}

void ClusterLock::begin() {
  if (id_ != 0) {
    refused_ = lost_ = false;
    participants_.clear();
    participant_of_slot_.clear();
  }
  id_ = origin_.participant().next_transaction_id();
  find_participants();
  renewal_ = origin_.loop().start_timer(kLockRenewalUs, kLockRenewalUs, [this] { renew_locks(); });
}

// The commands are not sent with the lock requests. A conflict would then abort branches that are
// prepared, and each of those leaves a gap in a slot clock and has published its keyspace events.
void ClusterLock::lock_in_parallel() {
  pending_ = participants_.size();
  for (size_t participant = 0; participant < participants_.size(); ++participant) {
    lock(participant, TransactionParticipant::kNoWait,
         [self = shared_from_this()](const Response& response) {
           self->refused_ = self->refused_ || response.outcome != Outcome::done;
           if (--self->pending_ != 0) return;
           if (!self->refused_) return std::exchange(self->locked_, nullptr)({}, self);
           self->abort([self](Outcome) {
             self->begin();
             self->lock_in_order();
           });
         });
  }
}

void ClusterLock::lock_in_order() {
  const size_t script_lock_owner = script_lock_ ? participant_of(0) : SIZE_MAX;
  const object::NodeId& self = origin_.shard_cluster()->view()->self_id();
  const auto rank = [&](size_t participant) {
    const Destination& at = participants_[participant].at;
    return std::tuple(participant != script_lock_owner, at.node.value_or(self), at.shard);
  };
  order_.resize(participants_.size());
  std::iota(order_.begin(), order_.end(), size_t{0});
  std::ranges::sort(order_, {}, rank);
  lock_next(0);
}

void ClusterLock::lock_next(size_t next) {
  if (next == order_.size()) return std::exchange(locked_, nullptr)({}, shared_from_this());
  uint8_t flags =
      contended_ ? TransactionParticipant::kNoWait | TransactionParticipant::kLongWait : 0;
  if (script_lock_)
    flags = next == 0 ? TransactionParticipant::kTakeScriptLock : TransactionParticipant::kLongWait;
  lock(order_[next], flags, [self = shared_from_this(), next](const Response& response) {
    response.outcome == Outcome::done ? self->lock_next(next + 1)
                                      : self->abort_and_retry(response.body);
  });
}

void ClusterLock::lock(size_t participant, uint8_t flags,
                       TransactionParticipant::Responded responded) {
  send(participant,
       step_header(participant, flags | TransactionParticipant::kPrepare,
                   participants_[participant].keys),
       [this, participant, responded = std::move(responded)](const Response& response) mutable {
         object::ByteReader in(response.body);
         if (response.prepared) read_prepared_changes(participant, in);
         responded(response);
       });
}

// Nothing is prepared yet. Releases all locks, so that other transactions can proceed, and retries
// after a random pause.
void ClusterLock::abort_and_retry(const std::string& why) {
  abort([self = shared_from_this(), why](Outcome) {
    const uint64_t now = self->origin_.loop().clock().monotonic_us();
    if (self->is_final_ && why == TransactionParticipant::kLockedByOthers) {
      self->contended_ = true;
      self->deadline_us_ = std::min(now + kLockTimeoutUs, self->contention_deadline_us_);
    }
    const uint64_t pause_us = kLockRetryUs + self->origin_.random().below(3 * kLockRetryUs);
    if (now + pause_us > self->deadline_us_ || (self->is_final_ && self->is_final_(why))) {
      return std::exchange(self->locked_, nullptr)(runtime::fail(why), self);
    }
    self->origin_.run_after(pause_us, [self] {
      self->begin();
      self->lock_in_order();
    });
  });
}

// ---- steps

std::string ClusterLock::step_header(size_t participant, uint8_t flags,
                                     std::span<const object::Key> keys) const {
  std::string step;
  object::ByteWriter out(step);
  out.fixed64(id_);
  out.byte(flags |
           (participants_[participant].contacted ? 0 : TransactionParticipant::kBeginBranch));
  out.varint(keys.size());
  for (const object::Key& key : keys) {
    out.varint(key.db);
    out.sized(key.name);
  }
  return step;
}

void ClusterLock::send(size_t participant, std::string step,
                       TransactionParticipant::Responded responded) {
  participants_[participant].contacted = true;
  send_step(origin_, participants_[participant].at, std::move(step), std::move(responded));
}

void ClusterLock::read_prepared_changes(size_t participant, object::ByteReader& in) {
  for (coordinator::SlotChanges& of : coordinator::decode_changes(in)) {
    participants_[participant].changes.push_back(std::move(of));
  }
}

void ClusterLock::run(size_t participant, std::shared_ptr<BatchRun> run, RemoteKeys* remote_keys,
                      runtime::Task ran) {
  run->seal();
  const bool prepares = prepares_ && !runtime::mutant(runtime::Mutant::transaction_not_prepared);
  uint8_t flags = (script_lock_ ? TransactionParticipant::kLongWait : 0) |
                  (prepares ? TransactionParticipant::kPrepare : 0);
  if (remote_keys != nullptr) flags |= TransactionParticipant::kRemoteKeys;
  std::string step = step_header(participant, flags, {});
  object::ByteWriter out(step);
  if (remote_keys != nullptr) remote_keys->encode(out);
  out.raw(run->encoded());
  bool writes = false;
  for (size_t i = 0; i < run->size(); ++i) writes = writes || run->request(i).spec->may_write();
  send(participant, std::move(step),
       [self = shared_from_this(), run = std::move(run), remote_keys, participant, writes, prepares,
        ran = std::move(ran)](const Response& response) mutable {
         if (response.outcome == Outcome::done) {
           object::ByteReader in(response.body);
           run->read_replies(in);
           if (response.prepared) self->read_prepared_changes(participant, in);
           if (remote_keys != nullptr) remote_keys->decode_requests(in);
         } else {
           self->refused_ = true;
           run->fail_all(response.body);
         }
         const bool irrevocable = writes && !response.prepared;
         self->changed_ = self->changed_ || (irrevocable && response.outcome == Outcome::done);
         self->lost_ = self->lost_ || (response.lost && writes && !prepares);
         ran();
       });
}

void ClusterLock::end_prepare() {
  TransactionChanges changes = origin_.participant().end_prepare(id_);
  if (changes.empty()) return;
  const auto here =
      std::ranges::find(participants_, Destination{{}, origin_.shard()}, &Participant::at);
  for (coordinator::SlotChanges& of : changes) here->changes.push_back(std::move(of));
}

// A participant releases the locks of a transaction from which it receives nothing for a while.
void ClusterLock::renew_locks() {
  for (size_t participant = 0; participant < participants_.size(); ++participant) {
    if (participants_[participant].contacted)
      send(participant, step_header(participant, 0, {}), [](const Response&) {});
  }
}

// ---- commit and abort

bool ClusterLock::has_changes() const {
  return std::ranges::any_of(participants_, &Participant::has_changes);
}

void ClusterLock::make(runtime::Task applied) {
  if (!unannounced_.empty()) {
    return announce_keys([self = shared_from_this(), applied = std::move(applied)]() mutable {
      self->make(std::move(applied));
    });
  }
  changed_ = true;
  commit(ChangeDelivery::Locks::keep,
         [self = shared_from_this(), applied = std::move(applied)](bool uncertain) mutable {
           self->lost_ = self->lost_ || uncertain;
           applied();
         });
}

// Whether a slot with prepared changes has a new coordinator, which may have used its keys.
bool ClusterLock::has_slot_moved() const {
  return std::ranges::any_of(participants_, [&](const Participant& participant) {
    return std::ranges::any_of(participant.changes, [&](const coordinator::SlotChanges& of) {
      return origin_.shard_cluster()->route(of.slot, coordinator::Access::change) !=
             participant.at.node;
    });
  });
}

// The only participant with changes decides the outcome. It applies all of them in one turn if it
// still has the keys locked and coordinates their slots, and otherwise applies none.
void ClusterLock::commit_one_phase(Ended ended) {
  const auto participant = std::ranges::find_if(participants_, &Participant::has_changes);
  const uint8_t flags = TransactionParticipant::kEndBranch | TransactionParticipant::kOnePhase;
  send_step(
      origin_, participant->at, commit_step(id_, std::exchange(participant->changes, {}), flags),
      [self = shared_from_this(), ended = std::move(ended)](const Response& response) mutable {
        self->renewal_ = nullptr;
        // The participant may still have the keys locked.
        if (response.outcome == Outcome::refused) self->release(Which::all, [](Outcome) {});
        ended(response.lost ? Outcome::uncertain : response.outcome);
      });
}

// Writes the commit record and then delivers the changes. Once the record exists, they take effect
// whichever node fails. The changes of a single participant need no record.
void ClusterLock::commit(ChangeDelivery::Locks locks, ChangeDelivery::Applied applied) {
  TransactionChanges all;
  std::vector<ChangeDelivery::Parcel> parcels;
  std::vector<object::NodeId> others;
  for (Participant& participant : participants_) {
    if (!participant.has_changes()) continue;
    if (participant.at.node) others.push_back(*participant.at.node);
    std::ranges::copy(participant.changes, std::back_inserter(all));
    parcels.push_back({participant.at, std::exchange(participant.changes, {})});
  }
  if (parcels.size() <= (requires_record_ ? 0U : 1U)) {
    return ChangeDelivery::start(origin_, id_, std::move(parcels), locks, std::move(applied));
  }
  std::ranges::sort(others);
  others.erase(std::unique(others.begin(), others.end()), others.end());
  origin_.participant().records().record(
      id_, all, std::move(others),
      [self = shared_from_this(), parcels = std::move(parcels), locks,
       applied = std::move(applied)](const auto& nodes) mutable {
        ChangeDelivery::start(self->origin_, self->id_, std::move(parcels), locks,
                              [self, nodes, applied = std::move(applied)](bool uncertain) mutable {
                                if (!uncertain) {
                                  self->origin_.participant().records().forget(self->id_, nodes);
                                }
                                applied(uncertain);
                              });
      });
}

void ClusterLock::end(Ended ended) {
  if (refused_ || !has_changes()) return release(Which::all, std::move(ended));
  if (!unannounced_.empty() &&
      std::ranges::count_if(participants_, &Participant::has_changes) > 1) {
    return announce_keys([self = shared_from_this(), ended = std::move(ended)]() mutable {
      self->end(std::move(ended));
    });
  }
  release(Which::unchanged, [self = shared_from_this(),
                             ended = std::move(ended)](Outcome outcome) mutable {
    // After an effect that cannot be undone, the rest is committed even if slots have moved.
    const bool may_abort = outcome == Outcome::done && !self->changed_;
    if (may_abort && self->has_slot_moved()) outcome = Outcome::refused;
    if (outcome != Outcome::done) {  // the reads may be stale, so abort
      return self->release(
          Which::all, [outcome, ended = std::move(ended)](Outcome) mutable { ended(outcome); });
    }
    const auto changed = std::ranges::count_if(self->participants_, &Participant::has_changes);
    if (may_abort && changed == 1 && !self->requires_record_) {
      return self->commit_one_phase(std::move(ended));
    }
    self->commit(ChangeDelivery::Locks::release,
                 [self, ended = std::move(ended)](bool uncertain) mutable {
                   self->renewal_ = nullptr;
                   ended(uncertain || self->lost_ ? Outcome::uncertain : Outcome::done);
                 });
  });
}

std::string_view ClusterLock::reply_after(Outcome outcome, std::string_view reply) {
  if (outcome == Outcome::uncertain) return kUncertainTransaction;
  return outcome == Outcome::refused && !reply.starts_with('-') ? kNothingDone : reply;
}

void ClusterLock::release(Which which, Ended ended) {
  struct Ending {
    size_t pending = 1;
    bool uncertain = false, refused = false;
    Ended ended;
  };
  const auto ending = std::make_shared<Ending>();
  ending->ended = std::move(ended);
  const auto one_ended = [self = shared_from_this(), ending](const Response& response) {
    ending->uncertain = ending->uncertain || response.outcome == Outcome::uncertain;
    ending->refused = ending->refused || response.outcome == Outcome::refused;
    if (--ending->pending != 0) return;
    const bool refused = ending->refused || self->refused_;
    const Outcome certain_outcome = refused ? Outcome::refused : Outcome::done;
    const bool partial = self->changed_ && refused;
    ending->ended(ending->uncertain || self->lost_ || partial ? Outcome::uncertain
                                                              : certain_outcome);
  };
  if (which == Which::all) {
    renewal_ = nullptr;
    for (Participant& participant : participants_) participant.changes.clear();
  }
  // The responses cannot change the outcome of an abort, and one of the nodes may be unreachable.
  const bool aborts = refused_ && !changed_;
  for (size_t participant = 0; participant < participants_.size(); ++participant) {
    if (!participants_[participant].contacted || participants_[participant].has_changes()) continue;
    if (aborts) {
      send(participant, step_header(participant, TransactionParticipant::kEndBranch, {}),
           [](const Response&) {});
    } else {
      ++ending->pending;
      send(participant, step_header(participant, TransactionParticipant::kEndBranch, {}),
           one_ended);
    }
    participants_[participant].contacted = false;
  }
  if (!aborts) return one_ended({Outcome::done, {}});
  origin_.loop().post([one_ended] { one_ended({Outcome::done, {}}); });
}

}  // namespace quorate::redis
