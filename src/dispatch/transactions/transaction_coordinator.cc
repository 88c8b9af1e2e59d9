#include "quorate/dispatch/transactions/transaction_coordinator.h"

#include <algorithm>
#include <iterator>
#include <map>
#include <numeric>
#include <tuple>
#include <utility>

#include "quorate/cluster/data_format.h"
#include "quorate/coordinator/replication/enough_replicas.h"
#include "quorate/dispatch/listeners/tracking_feed.h"
#include "quorate/dispatch/messages/outbox.h"
#include "quorate/dispatch/messages/turn_effects.h"
#include "quorate/dispatch/routing/copy_count.h"
#include "quorate/dispatch/routing/gathered_request.h"
#include "quorate/dispatch/routing/request_codec.h"
#include "quorate/engine/dispatch_env.h"
#include "quorate/object/codec.h"
#include "quorate/object/wire.h"
#include "quorate/protocol/resp/error_reply.h"
#include "quorate/runtime/assert.h"
#include "quorate/runtime/mutants.h"

#include "dispatch/transactions/intent_commit.h"
#include "dispatch/transactions/loose_commit.h"
#include "dispatch/transactions/step_requests.h"

namespace quorate::redis {
namespace {

using runtime::Async;

constexpr uint64_t kLockTimeoutUs = 5'000'000;
constexpr uint64_t kContendedLockTimeoutUs = 30'000'000;
// After this long of lock conflicts a transaction waits much longer for each lock before it starts
// again, so that it does not starve.
constexpr uint64_t kShortLockWaitsUs = 1'000'000;
constexpr uint64_t kLockRetryUs = 5'000;  // the pause is random, up to four times as long
constexpr uint64_t kTryLockTimeoutUs = 200'000;
constexpr uint64_t kLockRenewalUs = 1'000'000;
constexpr uint64_t kCopiesTimeoutUs = 2'000'000;  // as for a single write

runtime::Error refusal_of_lock(const StepResponse& response) {
  runtime::Error refusal = error_in_text(response.body);
  if (refusal.message == TransactionParticipant::kLockedByOthers) refusal.code = ErrorCode::locked;
  return refusal;
}

}  // namespace

TransactionCoordinator::TransactionCoordinator(DispatchEnv& origin,
                                               std::span<const object::Key> keys, bool script_lock)
    : origin_(origin), keys_(keys), script_lock_(script_lock) {}

// ---- participants

size_t TransactionCoordinator::participant_of(uint16_t slot) {
  const auto [at, fresh] = participant_of_slot_.try_emplace(slot, 0);
  if (!fresh) return at->second;
  const Destination to = leader_of_slot(origin_, slot);
  const auto known = std::ranges::find(participants_, to, &Participant::at);
  at->second = static_cast<size_t>(known - participants_.begin());
  if (known == participants_.end()) participants_.push_back({to});
  return at->second;
}

void TransactionCoordinator::find_participants() {
  if (!participants_.empty()) return;
  if (script_lock_) participant_of(0);
  for (const object::Key& key : keys_) {
    const size_t participant = participant_of(key.slot);
    participants_[participant].keys.push_back(key);
  }
}

bool TransactionCoordinator::has_one_participant() {
  find_participants();
  return participants_.size() == 1 && origin_.shard_cluster()->view()->are_in_one_group(keys_);
}

bool TransactionCoordinator::is_here(const object::Key& key) const {
  const auto at = participant_of_slot_.find(key.slot);
  if (at == participant_of_slot_.end()) return false;
  const Destination& participant = participants_[at->second].at;
  return !participant.node && participant.shard == origin_.shard() &&
         origin_.participant().has_locked(id_.transaction, key);
}

bool TransactionCoordinator::try_lock_here(const object::Key& key) {
  if (!origin_.participant().try_lock(id_.transaction, key)) return false;
  participant_of(key.slot);
  return is_here(key);
}

StepRequest TransactionCoordinator::step(size_t participant, uint8_t flags,
                                         std::span<const object::Key> keys) {
  Participant& to = participants_[participant];
  if (!std::exchange(to.contacted, true)) flags |= TransactionParticipant::kBeginBranch;
  StepRequest request{to.at, step_header(id_.transaction, flags, keys)};
  if (!is_loose_) request.service = cluster::PeerService::transaction_step_in_term;
  return request;
}

// The transaction is a single write at one leader, so it needs no two-phase commit.
Async<TransactionCoordinator::Ran> TransactionCoordinator::run_in_one_step(const Request& request) {
  QUORATE_ASSERT(state_ == State::idle && participants_.size() == 1);
  state_ = State::ended;
  id_.transaction = origin_.participant().next_transaction_id();
  is_loose_ = true;  // A single write is atomic, so the branch need not be bound to a term.
  StepRequest only = step(0, TransactionParticipant::kEndBranch);
  encode_request(request, only.body);
  const Response response = co_await call_step(origin_, std::move(only));
  Ran ran;
  if (response.outcome == Outcome::refused) {
    release_branches();
    if (response.lost) ran.outcome = Outcome::uncertain;
  } else {
    ran.reply = object::ByteReader(response.body).sized();
    ran.outcome = ran.reply.empty() ? Outcome::uncertain : response.outcome;
  }
  co_return ran;
}

// ---- locking

void TransactionCoordinator::require_copies_for(const Request& request) {
  if (request.quorums.write == 0 || access_of(request) != coordinator::Access::change) return;
  const cluster::Quorum& quorum = origin_.shard_cluster()->view()->quorum();
  const unsigned write = request.quorums.in(quorum).write;
  if (write > quorum.write) copies_ = write;
}

Async<runtime::Status> TransactionCoordinator::lock() {
  QUORATE_ASSERT(state_ == State::idle);
  state_ = State::locking;
  runtime::Status status = co_await lock_all();
  state_ = status ? State::running : State::ended;
  co_return status;
}

Async<TransactionCoordinator::LockStates> TransactionCoordinator::try_lock() {
  if (std::exchange(state_, State::locking) == State::idle) begin_attempt();
  std::vector<StepRequest> steps;
  for (size_t i = 0; i < participants_.size(); ++i) {
    steps.push_back(step(i, TransactionParticipant::kPrepare, participants_[i].keys));
    steps.back().service = cluster::PeerService::transaction_try_lock;
    steps.back().timeout = cluster::CallTimeout::while_healthy(kTryLockTimeoutUs);
  }
  const std::vector<Response> responses = co_await send_steps(origin_, std::move(steps));
  LockStates states;
  for (size_t i = 0; i < participants_.size(); ++i) {
    Participant& of = participants_[i];
    const std::string& body = responses[i].body;
    of.contacted = responses[i].outcome == Outcome::done && body.size() == of.keys.size();
    if (!of.contacted) send_step(origin_, {of.at, end_step(id_.transaction)});
    for (size_t k = 0; k < of.keys.size(); ++k) {
      const LockState state =
          of.contacted ? static_cast<LockState>(body[k]) : LockState::unreachable;
      if (state != LockState::locked)
        states[of.keys[k].id()] = std::min(state, LockState::unreachable);
    }
  }
  state_ = State::running;
  co_return states;
}

// Locks all keys, and retries until a timeout or a refusal that `is_final_` accepts. A failed
// attempt releases all locks, so that other transactions can proceed.
Async<runtime::Status> TransactionCoordinator::lock_all() {
  const runtime::Clock& clock = origin_.loop().clock();
  const uint64_t began_us = clock.monotonic_us();
  uint64_t deadline_us = began_us + kLockTimeoutUs;
  for (size_t i = 0; copies_ != 0 && i < keys_.size(); ++i) {
    const cluster::ClusterView& view = *origin_.shard_cluster()->view();
    const runtime::Status enough =
        coordinator::enough_replicas(view, keys_[i].slot, copies_, "a key");
    if (!enough) co_return enough;
  }
  begin_attempt();
  if (!script_lock_ && participants_.size() > 1) {
    const bool has_all = co_await lock_in_parallel();
    if (has_all) co_return runtime::Status();
    release_branches();
    begin_attempt();
  }
  for (bool is_contended = false;; begin_attempt()) {
    runtime::Status status = co_await lock_in_order(is_contended);
    if (status) co_return status;
    release_branches();
    const ErrorCode why = status.error().code;
    if (why == ErrorCode::locked) {
      const uint64_t now_us = clock.monotonic_us();
      is_contended = is_final_ || now_us > began_us + kShortLockWaitsUs;

      deadline_us = std::min(now_us + kLockTimeoutUs, began_us + kContendedLockTimeoutUs);
    }
    const uint64_t pause_us = kLockRetryUs + origin_.random().below(3 * kLockRetryUs);
    if (clock.monotonic_us() + pause_us > deadline_us || (is_final_ && is_final_(why))) {
      co_return status;
    }
    co_await runtime::delay(origin_.loop(), pause_us);
  }
}

// Whether the transaction must commit without prepare records (loose_commit.h): there are no
// elections, or W is no majority and one of its replica groups has lost its majority. With the
// script lock it can use any slot, so all groups count.
bool TransactionCoordinator::must_be_loose() const {
  const cluster::ClusterView& view = *origin_.shard_cluster()->view();
  if (!view.has_elections()) return true;
  if (view.has_strict_writes()) return false;
  const auto lacks_majority = [&](uint16_t slot) {
    return 2 * view.healthy_replicas(slot) <= view.quorum().replicas;
  };
  if (!script_lock_) return std::ranges::any_of(keys_, lacks_majority, &object::Key::slot);
  return std::ranges::any_of(view.groups().all(), lacks_majority,
                             &cluster::SlotGroups::Group::first_slot);
}

void TransactionCoordinator::begin_attempt() {
  QUORATE_ASSERT(state_ == State::locking);
  if (id_.transaction != 0) {
    participants_.clear();
    participant_of_slot_.clear();
  }
  id_.transaction = origin_.participant().next_transaction_id();
  is_loose_ = must_be_loose();
  commits_once_ =
      !is_loose_ && origin_.shard_cluster()->view()->data_format() >= cluster::kTransactionFormat;
  find_participants();
  renewal_ = origin_.loop().start_timer(kLockRenewalUs, kLockRenewalUs, [this] { renew_locks(); });
}

// Asks all participants at once for their locks, and returns whether all were free. Sending the
// commands along would save a round trip. But a conflict would then abort prepared changes, and
// their unused dots would leave gaps in the slots' version vectors.
Async<bool> TransactionCoordinator::lock_in_parallel() {
  constexpr uint8_t kFlags = TransactionParticipant::kPrepare | TransactionParticipant::kNoWait;
  std::vector<StepRequest> steps;
  steps.reserve(participants_.size());
  for (size_t i = 0; i < participants_.size(); ++i) {
    steps.push_back(step(i, kFlags, participants_[i].keys));
  }
  const std::vector<Response> responses = co_await send_steps(origin_, std::move(steps));
  co_return std::ranges::count(responses, Outcome::done, &Response::outcome) ==
      std::ssize(responses);
}

std::vector<size_t> TransactionCoordinator::locking_order() {
  const size_t script_lock_owner = script_lock_ ? participant_of(0) : SIZE_MAX;
  const object::NodeId& self = origin_.shard_cluster()->view()->self_id();
  std::vector<size_t> order(participants_.size());
  std::iota(order.begin(), order.end(), size_t{0});
  std::ranges::sort(order, {}, [&](size_t participant) {
    const Destination& at = participants_[participant].at;
    return std::tuple(participant != script_lock_owner, at.node.value_or(self), at.shard);
  });
  return order;
}

Async<runtime::Status> TransactionCoordinator::lock_in_order(bool is_contended) {
  using Flags = TransactionParticipant;
  const std::vector<size_t> order = locking_order();
  for (const size_t participant : order) {
    uint8_t flags = is_contended ? Flags::kNoWait | Flags::kLongWait : 0;
    if (script_lock_)
      flags = participant == order.front() ? Flags::kTakeScriptLock : Flags::kLongWait;
    const Response response = co_await call_step(
        origin_, step(participant, flags | Flags::kPrepare, participants_[participant].keys));
    if (response.outcome != Outcome::done) co_return std::unexpected(refusal_of_lock(response));
  }
  co_return runtime::Status();
}

// Locks that are added later do not follow the lock order, so they can deadlock. An ordinary
// transaction then fails after a timeout. The holder of the script lock retries for up to
// kContendedLockTimeoutUs, because it may already have committed some changes (commit_round()).
Async<runtime::Status> TransactionCoordinator::lock_more(std::span<const object::Key> keys) {
  using Flags = TransactionParticipant;
  QUORATE_ASSERT(state_ == State::running);
  std::map<size_t, std::vector<object::Key>> keys_at;
  for (const object::Key& key : keys) keys_at[participant_of(key.slot)].push_back(key);
  const uint8_t flags = Flags::kPrepare | (script_lock_ ? Flags::kLongWait : 0);
  const runtime::Clock& clock = origin_.loop().clock();
  const uint64_t deadline_us = clock.monotonic_us() + kContendedLockTimeoutUs;
  for (;;) {
    std::vector<StepRequest> steps;
    steps.reserve(keys_at.size());
    for (const auto& [participant, its_keys] : keys_at) {
      steps.push_back(step(participant, flags, its_keys));
    }
    std::vector<Response> refusals = co_await send_steps(origin_, std::move(steps));
    std::erase_if(refusals, [](const Response& of) { return of.outcome == Outcome::done; });
    if (refusals.empty()) co_return runtime::Status();
    runtime::Error why = refusal_of_lock(refusals.front());
    if (!script_lock_ || why.code != ErrorCode::locked || clock.monotonic_us() > deadline_us) {
      refused_ = true;
      co_return std::unexpected(std::move(why));
    }
    co_await runtime::delay(origin_.loop(), kLockRetryUs);
  }
}

// Sends each contacted participant an empty request, which renews the lease on its locks.
void TransactionCoordinator::renew_locks() {
  for (size_t i = 0; i < participants_.size(); ++i) {
    if (participants_[i].contacted) send_step(origin_, step(i, 0));
  }
}

// Tells the participants to release their locks. It does not wait for the responses, because they
// cannot change the outcome and one of the nodes may be unreachable.
void TransactionCoordinator::release_branches() {
  renewal_ = nullptr;
  for (Participant& participant : participants_) {
    participant.changes.clear();
    if (!std::exchange(participant.contacted, false)) continue;
    send_step(origin_, {participant.at, end_step(id_.transaction)});
  }
}

// ---- running commands

Async<void> TransactionCoordinator::run(size_t participant, std::shared_ptr<BatchRun> run,
                                        RemoteKeys* remote_keys) {
  QUORATE_ASSERT(state_ == State::running);
  run->seal();
  const bool prepares = prepares_ && !runtime::mutant(runtime::Mutant::transaction_not_prepared);
  uint8_t flags = (script_lock_ ? TransactionParticipant::kLongWait : 0) |
                  (prepares ? TransactionParticipant::kPrepare : 0);
  if (remote_keys != nullptr) flags |= TransactionParticipant::kRemoteKeys;
  StepRequest request = step(participant, flags);
  if (remote_keys != nullptr) wire::append(request.body, *remote_keys);
  request.body += run->encoded();
  bool writes = false;
  for (size_t i = 0; i < run->size(); ++i) writes = writes || run->request(i).spec->may_write();

  const bool is_piece = remote_keys != nullptr
                            ? remote_keys->is_continuation()
                            : run->request(0).spec->code == CommandCode::dyn_restore;
  has_large_values_ = has_large_values_ || (is_piece && prepares && commits_once_);

  const Response response = co_await call_step(origin_, std::move(request));
  if (response.outcome != Outcome::done) {
    refused_ = true;
    run->fail_all(response.body);
    if (response.lost && writes && !prepares) note(Effects::unknown);
    co_return;
  }
  object::ByteReader in(response.body);
  if (response.has_messages) decision_.messages += in.sized();
  run->read_replies(in);
  if (response.prepared) {
    std::ranges::move(wire::read<TransactionChanges>(in),
                      std::back_inserter(participants_[participant].changes));
  } else if (writes) {
    note(Effects::irrevocable);
  }
  if (remote_keys != nullptr) remote_keys->decode_requests(in);
}

void TransactionCoordinator::begin_prepare(uint64_t request_origin) {
  origin_.participant().begin_prepare(id_.transaction, request_origin);
  origin_.effects().capture(&decision_.messages);
}

void TransactionCoordinator::end_prepare() {
  origin_.effects().capture(nullptr);
  TransactionChanges changes = origin_.participant().end_prepare(id_.transaction);
  if (changes.empty()) return;
  const auto here =
      std::ranges::find(participants_, Destination{{}, origin_.shard()}, &Participant::at);
  QUORATE_ASSERT(here != participants_.end());
  std::ranges::move(changes, std::back_inserter(here->changes));
}

Async<PreparedKeys*> TransactionCoordinator::prepared_keys() {
  QUORATE_ASSERT(state_ == State::running);
  for (Participant& participant : participants_) {
    const size_t slots = participant.changes.size();
    if (refused_ || std::exchange(participant.listed_slots, slots) == slots) continue;
    const std::optional<uint64_t> listed = co_await prepared_keys_.fetch(
        origin_, participant.at, id_.transaction, participant.listed_changes);
    if (!listed) refused_ = true;
    participant.listed_changes = listed.value_or(0);
  }
  co_return refused_ ? nullptr : &prepared_keys_;
}

void TransactionCoordinator::forget_listed_keys() {
  prepared_keys_.forget();
  for (Participant& participant : participants_)
    participant.listed_changes = participant.listed_slots = 0;
}

// ---- flushes

// Every shard that leads a slot becomes a participant.
Async<std::string> TransactionCoordinator::flush(std::vector<uint16_t> databases) {
  QUORATE_ASSERT(state_ == State::running && commits_once_);
  const cluster::ClusterView& view = *origin_.shard_cluster()->view();
  if (auto enough = coordinator::enough_replicas(view, object::SlotSet::all()); !enough)
    co_return error_reply(enough.error());
  std::map<size_t, std::vector<uint16_t>> slots_at;
  for (uint16_t slot = 0; slot < object::kSlots; ++slot)
    slots_at[participant_of(slot)].push_back(slot);
  std::vector<StepRequest> openings;
  CommitRequests flushes;
  for (auto& [participant, slots] : slots_at) {
    Participant& of = participants_[participant];
    for (const uint16_t slot : slots) of.changes.push_back({slot, {}});
    openings.push_back(step(participant, TransactionParticipant::kPrepare));
    flushes.emplace_back(of.at, CommitRequest{.kind = CommitRequest::Kind::flush,
                                              .commit = id_,
                                              .slots = std::move(slots),
                                              .databases = databases});
  }
  std::ignore = co_await send_steps(
      origin_, std::move(openings));  // A participant without a branch refuses the flush.
  const bool has_flushed = co_await call_participants(origin_, std::move(flushes));
  refused_ = refused_ || !has_flushed;
  forget_listed_keys();
  prepared_keys_.note_flushed(databases);
  drops_indexes_ =
      drops_indexes_ || std::ranges::contains(databases, origin_.databases().stored(0));
  co_return std::string(has_flushed ? "" : kNothingDone);
}

Async<void> TransactionCoordinator::drop_flushed_indexes() {
  if (!std::exchange(drops_indexes_, false) || origin_.cluster().view().search_indexes()->empty())
    co_return;
  co_await drop_search_indexes(origin_, IndexDrop::all_members);
}

// ---- commit and abort

bool TransactionCoordinator::has_changes() const {
  return std::ranges::any_of(participants_, &Participant::has_changes);
}

Async<bool> TransactionCoordinator::commit_round() {
  QUORATE_ASSERT(state_ == State::running);
  co_await commit(Locks::keep);
  co_return !refused_;
}

Async<TransactionCoordinator::Outcome> TransactionCoordinator::commit(Locks locks) {
  QUORATE_ASSERT(state_ == State::running || (state_ == State::ended && refused_));
  state_ = State::committing;
  Outcome outcome = co_await commit_branches(locks);
  if (prepared_keys_.has_flushed() && outcome != Outcome::refused) {
    origin_.tracking_feed().flushed();
    if (outcome == Outcome::done) {
      co_await drop_flushed_indexes();
    }
  }
  if (locks == Locks::keep) {
    forget_listed_keys();
    prepared_keys_ = {};
  }
  if (outcome == Outcome::uncertain) note(Effects::unknown);
  if (locks == Locks::keep && outcome == Outcome::done) note(Effects::irrevocable);
  const bool is_partial = outcome == Outcome::refused && effects_ != Effects::none;
  if (is_partial || effects_ == Effects::unknown) outcome = Outcome::uncertain;
  state_ = locks == Locks::keep ? State::running : State::ended;
  co_return outcome;
}

Async<TransactionCoordinator::Outcome> TransactionCoordinator::commit_branches(Locks locks) {
  CommitPlan plan{{id_.transaction, id_.round++}, locks, {}};
  plan.has_large_values = std::exchange(has_large_values_, false);
  plan.may_skip_syncs = may_skip_syncs_;
  DecisionEffects effects = std::exchange(decision_, {});
  const bool has_effect = has_changes() || !effects.messages.empty() || locks == Locks::keep;
  if (effects.receipt && has_effect) plan.receipt_slot = keys_[0].slot;
  if (plan.receipt_slot || (!is_loose_ && has_changes() && origin_.clustered())) {
    plan.effects = std::exchange(effects, {}).encode();
  }
  for (Participant& participant : participants_) {
    TransactionChanges changes = std::exchange(participant.changes, {});
    if (participant.contacted) plan.branches.push_back({participant.at, std::move(changes)});
  }
  Outcome outcome = Outcome::refused;
  if (!refused_) {
    const bool may_abort = locks == Locks::release && effects_ == Effects::none;
    std::vector<Parcel> counted;
    if (copies_ != 0) counted = plan.branches;
    Async<Outcome> committing;
    if (is_loose_) {
      committing = commit_loosely(origin_, std::move(plan), may_abort);
    } else {
      committing = commit_with_intents(origin_, std::move(plan));
    }
    outcome = co_await committing;
    if (outcome == Outcome::done && copies_ != 0) {
      const bool has_copies = co_await await_copies(std::move(counted));
      if (!has_copies) note(Effects::unknown);
    }
  }
  // The participants are told to unlock here only after an abort, or after an uncertain commit with
  // prepare records. A successful commit has already unlocked them, and an uncertain
  // commit_loosely() needs the locks until it has delivered the changes.
  const bool is_over = outcome == Outcome::refused || (outcome == Outcome::uncertain && !is_loose_);
  if (locks == Locks::release && !is_over) {
    for (Participant& participant : participants_) participant.contacted = false;
  }
  if (locks == Locks::release) release_branches();
  refused_ = refused_ || is_over;
  if (outcome == Outcome::refused || effects.messages.empty()) co_return outcome;
  // These messages were not replicated with a commit decision, so they are published from here.
  origin_.effects().publish_captured(std::move(effects.messages));
  co_await origin_.effects().await_delivery();
  co_return outcome;
}

Async<bool> TransactionCoordinator::await_copies(std::vector<Parcel> branches) {
  std::erase_if(branches, [](const Parcel& branch) { return branch.changes.empty(); });
  const runtime::Channel<std::optional<unsigned>> counts;
  for (const Parcel& branch : branches) {
    coordinator::CopyWaits::CountRequest request{{}, copies_ - 1, kCopiesTimeoutUs, !is_loose_};
    for (const coordinator::SlotChanges& of : branch.changes) request.slots.add(of.slot);
    count_copies_at(origin_, branch.to, request, counts.sender());
  }
  bool has_all = true;
  for (size_t pending = branches.size(); pending > 0; --pending) {
    const std::optional<unsigned> others = co_await counts;
    has_all = has_all && others >= copies_ - 1;
  }
  co_return has_all;
}

std::string_view TransactionCoordinator::reply_after(Outcome outcome, std::string_view reply) {
  if (outcome == Outcome::uncertain) return kUncertainTransaction;
  return outcome == Outcome::refused && !reply.starts_with('-') ? kNothingDone : reply;
}

}  // namespace quorate::redis
