#include "dispatch/transactions/intent_participant.h"

#include <algorithm>
#include <array>
#include <deque>
#include <iterator>
#include <map>
#include <string>
#include <utility>

#include "quorate/dispatch/messages/decision_effects.h"
#include "quorate/dispatch/messages/outbox.h"
#include "quorate/dispatch/messages/turn_effects.h"
#include "quorate/engine/dispatch_env.h"
#include "quorate/runtime/mutants.h"
#include "quorate/storage/store/consensus/election_store.h"
#include "quorate/storage/store/consensus/intent_kinds.h"

#include "dispatch/transactions/change_applier.h"
#include "dispatch/transactions/replica_sync.h"

namespace quorate::redis {

using runtime::Async;

const storage::IntentTable& IntentParticipant::intents() const {
  return env_.store().elections().intents();
}

bool IntentParticipant::has_intent(uint16_t slot, const storage::CommitId& commit) const {
  return storage::Intent::decode(intents().find({slot, commit})).has_value();
}

bool IntentParticipant::is_valid(const CommitRequest& request) const {
  const auto is_here = [this](uint16_t slot) { return env_.store().shape().owns(slot); };
  const auto exists = [this](uint16_t db) { return db < env_.store().shape().databases; };
  using Kind = CommitRequest::Kind;
  if (request.kind == Kind::apply || request.kind == Kind::flush) {
    return std::ranges::all_of(request.slots, is_here) &&
           std::ranges::all_of(request.databases, exists);
  }
  return request.kind <= Kind::prepare || request.kind == Kind::spill ||
         is_here(request.deciding_slot);
}

Async<void> IntentParticipant::serve(object::NodeId from, CommitRequest request,
                                     TransactionParticipant::Done done) {
  using Kind = CommitRequest::Kind;
  CommitVerdict verdict = CommitVerdict::unknown;
  if (is_valid(request)) {
    // The handlers are in the order of CommitRequest::Kind.
    constexpr std::array kHandlers{
        &IntentParticipant::validate, &IntentParticipant::prepare, &IntentParticipant::decide,
        &IntentParticipant::apply,    &IntentParticipant::inquire, &IntentParticipant::forget,
        &IntentParticipant::spill,    &IntentParticipant::flush,   &IntentParticipant::sync};
    const auto handler = kHandlers.at(std::to_underlying(request.kind));
    const bool may_follow_messages = request.kind == Kind::inquire || !request.effects.empty();
    verdict = co_await (this->*handler)(std::move(request));
    if (may_follow_messages && env_.outbox().is_behind(from)) verdict = CommitVerdict::unknown;
  }
  const std::array<char, 2> response{0, static_cast<char>(verdict)};
  done({response.data(), response.size()});
}

bool IntentParticipant::holds_locks(const BranchRef& branch) const {
  return branch != nullptr && branch->protocol == TransactionBranch::Protocol::intents &&
         !branch->ended && !branch->locking && !branch->has_lost_term(terms());
}

// Whether enough replicas have confirmed. A majority suffices if all changes are only prepared,
// because applying them later waits for W. Changes that skipped the prepare phase need W now.
bool IntentParticipant::suffices(Copies copies, const TransactionBranch& branch) {
  return copies >= (branch.has_unprepared_changes ? Copies::write_quorum : Copies::majority);
}

// Resets the transaction's state after a commit, and unlocks its keys unless Locks::keep is set.
// Prepare records without changes are erased, and any others are left to IntentRecovery.
void IntentParticipant::end_commit(const CommitRequest& request, const BranchRef& branch) {
  for (const uint16_t slot : std::exchange(branch->intent_slots, {})) {
    const auto intent = storage::Intent::decode(intents().find({slot, request.commit}));
    if (intent && intent->batch.empty()) terms().erase({slot, request.commit});
  }
  branch->spills.clear();
  branch->flushed_slots.clear();
  branch->prepared.clear();
  branch->committing_round.reset();
  branch->next_round = request.commit.round + 1;
  if (request.locks == Locks::release) env_.participant().end(request.commit.transaction);
}

// Waits until the changes made so far have committed in each of these terms. With `appendfsync
// always` it also waits until this node's own journal is on disk.
Async<IntentParticipant::Copies> IntentParticipant::commit_turns(std::vector<TermId> of) {
  const coordinator::Replicator& replicator = env_.shard_cluster()->replicator();
  const uint64_t timed_out = replicator.write_quorum().turns_timed_out();
  std::deque<runtime::Future<bool>> commits;
  for (const TermId& term : of) {
    terms().when_committed(term, commits.emplace_back(env_.loop()).setter());
  }
  if (env_.scheduler().syncs_always() && env_.store().write_refusal().empty()) {
    env_.scheduler().after_journal(
        [set = commits.emplace_back(env_.loop()).setter()] { set(true); });
  }
  for (const runtime::Future<bool>& commit : commits) {
    const bool has_committed = co_await commit;
    if (!has_committed) co_return Copies::too_few;
  }
  // Wait until the keyspace events of these changes are delivered. Another node may send the next
  // events for the same keys, which must not overtake them.
  co_await env_.effects().await_delivery();
  const cluster::Quorum& quorum = env_.shard_cluster()->view()->quorum();
  const bool may_lack_copies = quorum.write > quorum.replicas / 2 + 1 &&
                               replicator.write_quorum().turns_timed_out() != timed_out;
  co_return may_lack_copies ? Copies::majority : Copies::write_quorum;
}

// Like commit_turns(), but in parallel it also waits until a majority of the replicas of `slots`
// has the transaction's prepare or commit records on disk.
Async<IntentParticipant::Copies> IntentParticipant::commit_records(const CommitRequest& request,
                                                                   std::vector<TermId> of,
                                                                   std::vector<uint16_t> slots) {
  if (slots.empty()) co_return co_await commit_turns(std::move(of));
  Async<void> syncing = sync_replicas(env_, request.commit, one_slot_per_group(env_, slots),
                                      SyncedBy::majority_with_record);
  syncing.start();
  const Copies copies = co_await commit_turns(std::move(of));
  if (copies != Copies::too_few) co_await syncing;
  co_return copies;
}

Async<CommitVerdict> IntentParticipant::sync(CommitRequest request) {
  return sync_own_journal(env_, std::move(request));
}

// ---- large values and flushes

Async<CommitVerdict> IntentParticipant::spill(CommitRequest request) {
  constexpr unsigned kPiecesPerRequest = 8;
  const BranchRef branch = env_.participant().find_branch(request.commit.transaction);
  if (!holds_locks(branch) || !join_terms(*branch)) co_return CommitVerdict::aborted;
  const auto open = std::ranges::find(branch->spills, false, &ValueSpill::is_complete);
  if (open == branch->spills.end()) co_return CommitVerdict::done;
  for (unsigned i = 0; i < kPiecesPerRequest && !open->is_complete(); ++i) {
    if (!open->write_piece(branch->prepared)) co_return CommitVerdict::aborted;
  }
  const Copies copies = co_await commit_turns(branch->terms);
  co_return copies == Copies::too_few ? CommitVerdict::aborted : CommitVerdict::advancing;
}

Async<CommitVerdict> IntentParticipant::flush(CommitRequest request) {
  const BranchRef branch = env_.participant().find_branch(request.commit.transaction);
  if (!holds_locks(branch) || branch->committing_round) co_return CommitVerdict::aborted;
  object::SlotSet slots;
  for (const uint16_t slot : request.slots) slots.add(slot);
  if (!env_.shard_cluster()->admission().may_change(slots)) co_return CommitVerdict::aborted;
  branch->flushed_slots.clear();
  slots.for_each([&](uint16_t slot) {
    branch->flushed_slots.push_back(slot);
    if (!branch->slot_set.insert(slot).second) return;
    env_.store().pins().retain(slot);
    branch->slots.push_back(slot);
  });
  for (const uint16_t db : request.databases) branch->prepared.flush(db);
  std::erase_if(branch->spills,
                [&](const ValueSpill& of) { return branch->prepared.has_flushed(of.key().db); });
  co_return join_terms(*branch) ? CommitVerdict::done : CommitVerdict::aborted;
}

// Adds the branch's flushes of the selected slots to its changes. It fails if a flush needs keys
// from disk, or if another transaction has an intent for a large value. That transaction may have
// committed, and the flush would remove the hidden key that holds its value (value_spill.h).
bool IntentParticipant::prepare_flushes(const CommitRequest& request, TransactionBranch& branch,
                                        const std::function<bool(uint16_t slot)>& is_selected) {
  if (!branch.prepared.has_flushed()) return true;
  const auto is_foreign_spill = [&](const auto& record) {
    return storage::role_of(record.first) == storage::RecordRole::spill_intent &&
           storage::commit_of(record.first) != request.commit;
  };
  if (std::ranges::any_of(intents().all(), is_foreign_spill)) return false;
  std::vector<uint16_t> slots;
  std::ranges::copy_if(branch.flushed_slots, std::back_inserter(slots), is_selected);
  branch.prepared.add_flushes(slots);
  return std::ranges::none_of(branch.prepared.all(), [&](const object::OwnedChange& of) {
    return object::is_flush(of.change.kind) && is_selected(of.change.slot) &&
           env_.store().flusher().needs_keys(of.change);
  });
}

// ---- prepare

// Confirms that this node still leads each slot that a read-only transaction has locked here, by a
// lease or by a round of replication. The transaction took all its locks before it sent this
// request. So if every participant confirms, all locks were valid at the same time.
Async<CommitVerdict> IntentParticipant::validate(CommitRequest request) {
  const BranchRef branch = env_.participant().find_branch(request.commit.transaction);
  if (!holds_locks(branch) || !branch->prepared.empty()) co_return CommitVerdict::aborted;
  if (runtime::mutant(runtime::Mutant::read_not_validated)) {
    end_commit(request, branch);
    co_return CommitVerdict::done;
  }
  coordinator::Admission& admission = env_.shard_cluster()->admission();
  admission.on_requests_arrived();
  for (const uint16_t slot : branch->slots) {
    if (!branch->join_term(terms(), slot)) co_return CommitVerdict::aborted;
    if (!admission.has_lease(slot)) terms().confirm(slot);
  }
  Async<Copies> committing = commit_turns(branch->terms);
  committing.start();
  end_commit(request, branch);
  const Copies copies = co_await committing;
  co_return suffices(copies, *branch) ? CommitVerdict::done : CommitVerdict::aborted;
}

Async<CommitVerdict> IntentParticipant::prepare(CommitRequest request) {
  const BranchRef branch = env_.participant().find_branch(request.commit.transaction);
  const bool is_prepared = co_await prepare_groups(request, branch, std::nullopt);
  if (!is_prepared) env_.participant().end(request.commit.transaction);
  co_return is_prepared ? CommitVerdict::done : CommitVerdict::aborted;
}

Async<bool> IntentParticipant::prepare_groups(CommitRequest request, BranchRef branch,
                                              std::optional<TermId> deciding) {
  if (!holds_locks(branch) || branch->committing_round || !join_terms(*branch) ||
      !env_.shard_cluster()->admission().rely_on(branch->slots)) {
    co_return false;
  }
  // Refuse if this participant has locked a key in the slot of the commit record, but was not asked
  // to write that record. The slot has then changed its leader, and a prepare record in it would be
  // mistaken for the commit record.
  if (!deciding && std::ranges::count(branch->slots, request.deciding_slot) != 0) co_return false;
  branch->committing_round = request.commit.round;
  if (!write_intents(request, *branch, deciding)) co_return false;
  std::vector<TermId> others = branch->terms;
  // Do not wait for replication in the group that will store the commit record, unless there are
  // large values or W is no majority. In the latter case the keys may have uncommitted changes that
  // no election discards, and so an election could not discard the transaction's changes either.
  if (deciding && branch->spills.empty() && env_.shard_cluster()->view()->has_strict_writes()) {
    std::erase(others, *deciding);
  }
  std::vector<uint16_t> synced;
  if (request.syncs && !branch->prepared.empty()) {
    std::ranges::copy_if(branch->intent_slots, std::back_inserter(synced),
                         [&](uint16_t slot) { return has_intent(slot, request.commit); });
  }
  const Copies copies = co_await commit_records(request, std::move(others), std::move(synced));
  co_return suffices(copies, *branch);
}

bool IntentParticipant::join_terms(TransactionBranch& branch) {
  const auto joins = [&](uint16_t slot) { return branch.join_term(terms(), slot); };
  return std::ranges::all_of(branch.slots, joins) &&
         std::ranges::all_of(branch.prepared.all(), joins,
                             [](const object::OwnedChange& of) { return of.change.slot; });
}

// Writes a prepare record (intent) for each locked slot that is not in the term `deciding`. The
// records also lock the keys that were only read. Without that a failover could release such a key,
// and a client could overwrite it and then still read, at a replica, an old value of a key that the
// transaction has changed. That is not serializable.
bool IntentParticipant::write_intents(const CommitRequest& request, TransactionBranch& branch,
                                      const std::optional<TermId>& deciding) {
  const auto needs_intent = [&](uint16_t slot) { return terms().term_of(slot) != deciding; };
  if (!prepare_flushes(request, branch, needs_intent)) return false;
  std::map<uint16_t, storage::Intent> by_slot;
  for (const object::OwnedChange& of : branch.prepared.all()) {
    if (!object::is_flush(of.change.kind)) break;
    by_slot[of.change.slot].keys = {storage::kFlushLock};
  }
  for (const object::Key& key : branch.named_keys) {
    if (needs_intent(key.slot)) by_slot[key.slot].keys.emplace_back(key.db, key.name);
  }
  const TransactionChanges changes = branch.prepared.encoded(needs_intent);
  for (const coordinator::SlotChanges& of : changes) by_slot[of.slot].batch = of.batch;
  for (auto& [slot, intent] : by_slot) {
    intent.deciding_slot = request.deciding_slot;
    branch.intent_slots.push_back(slot);
    if (runtime::mutant(runtime::Mutant::intent_not_replicated)) {
      std::string update;
      storage::IntentTable::add_update({slot, request.commit}, intent.encode(), update);
      env_.store().elections().update_intents(update);
    } else {
      terms().write({slot, request.commit}, intent.encode());
    }
  }
  for (ValueSpill& spill : branch.spills) {
    const uint16_t slot = spill.key().slot;
    const auto at = std::ranges::lower_bound(branch.intent_slots, slot);
    if (at == branch.intent_slots.end() || *at != slot) branch.intent_slots.insert(at, slot);
    if (!spill.write_intent(request.deciding_slot)) return false;
  }
  return true;
}

// ---- decide

Async<CommitVerdict> IntentParticipant::decide(CommitRequest request) {
  const BranchRef branch = env_.participant().find_branch(request.commit.transaction);
  const std::optional<TermId> term = terms().term_of(request.deciding_slot);
  bool is_prepared =
      term && holds_locks(branch) && (!branch->prepared.empty() || !request.effects.empty());
  if (is_prepared) {
    is_prepared = co_await prepare_groups(request, branch, term);
  }
  const auto decides = [&](uint16_t slot) { return terms().term_of(slot) == term; };
  if (!is_prepared || !holds_locks(branch) || !terms().serves(*term) ||
      !env_.store().write_refusal().empty() || !prepare_flushes(request, *branch, decides) ||
      !DecisionEffects::attach(env_, env_.effects(), request.deciding_slot, request.effects)) {
    env_.participant().end(request.commit.transaction);
    co_return CommitVerdict::aborted;
  }

  const runtime::Status status = commit_decision(request, *branch);
  std::vector<uint16_t> synced;
  if (request.syncs) synced.push_back(request.deciding_slot);
  const Copies copies = co_await commit_records(request, {*term}, std::move(synced));
  if (!status || copies == Copies::too_few) {
    env_.participant().end(request.commit.transaction);
    co_return CommitVerdict::unknown;
  }

  request.kind = CommitRequest::Kind::apply;
  std::erase_if(request.slots, [&](uint16_t slot) {
    return !std::ranges::binary_search(branch->intent_slots, slot);
  });
  const bool is_whole = branch->committing_round == request.commit.round;
  const CommitVerdict applied = co_await apply(std::move(request));
  const bool is_done = is_whole && applied == CommitVerdict::done && copies == Copies::write_quorum;
  co_return is_done ? CommitVerdict::done : CommitVerdict::committed;
}

runtime::Status IntentParticipant::commit_decision(const CommitRequest& request,
                                                   const TransactionBranch& branch) {
  const std::optional<TermId> term = terms().term_of(request.deciding_slot);
  terms().write({request.deciding_slot, request.commit},
                storage::TransactionOutcome{request.slots}.encode());
  const Treatment treatment =
      env_.shard_cluster()->view()->has_strict_writes() ? Treatment::by_quorum : Treatment::strict;
  return commit_changes(env_, branch.prepared.all(), branch.origin, treatment,
                        [&](uint16_t slot) { return terms().term_of(slot) == term; });
}

// ---- apply

std::optional<std::vector<coordinator::TermId>> IntentParticipant::terms_of(
    const std::vector<uint16_t>& slots) const {
  std::vector<TermId> all;
  if (!has_elections()) return all;
  for (const uint16_t slot : slots) {
    const std::optional<TermId> term = terms().term_of(slot);
    if (!term) return std::nullopt;
    if (!std::ranges::contains(all, *term)) all.push_back(*term);
  }
  return all;
}

// Calls apply_once(), unless another request is already applying this commit. A second call would
// replicate the changes again as Treatment::loose. If they were still uncommitted when the keys are
// unlocked, an election could not discard the next changes of those keys.
Async<CommitVerdict> IntentParticipant::apply(CommitRequest request) {
  const storage::CommitId commit = request.commit;
  if (!applying_.insert(commit).second) {
    if (spills_.intents_of(commit, request.slots).empty()) co_return CommitVerdict::unknown;
    constexpr uint64_t kPollUs = 20'000;
    co_await runtime::delay(env_.loop(), kPollUs);
    co_return CommitVerdict::advancing;
  }
  const CommitVerdict verdict = co_await apply_once(std::move(request));
  applying_.erase(commit);
  co_return verdict;
}

Async<CommitVerdict> IntentParticipant::apply_once(CommitRequest request) {
  const std::optional<std::vector<TermId>> served = terms_of(request.slots);
  if (!served || !env_.store().write_refusal().empty()) co_return CommitVerdict::unknown;
  BranchRef branch = env_.participant().find_branch(request.commit.transaction);
  if (!holds_locks(branch) || branch->committing_round != request.commit.round) branch = nullptr;
  runtime::Status status;
  // Use the changes in memory if this participant has prepared all requested slots and no flush.
  // Otherwise read them from the prepare records, which may come from an earlier leader.
  if (branch != nullptr && !branch->prepared.has_flushed() &&
      std::ranges::includes(branch->intent_slots, request.slots)) {
    status = apply_prepared(request, *branch);
  } else {
    status = co_await apply_orphans(request);
  }
  if (!status || terms_of(request.slots) != served) co_return CommitVerdict::unknown;
  if (has_elections()) {
    for (const uint16_t slot : request.slots) terms().confirm(slot);
  }
  const Copies copies = co_await commit_turns(*served);
  if (copies == Copies::too_few) co_return CommitVerdict::unknown;
  for (const uint16_t slot : request.slots) {
    if (has_intent(slot, request.commit)) terms().erase({slot, request.commit});
  }
  for (const storage::RecordId& spilled : spills_.intents_of(request.commit, request.slots)) {
    const CommitVerdict verdict = co_await spills_.apply(spilled);
    if (verdict != CommitVerdict::done) co_return verdict;
  }
  if (branch != nullptr && branch->committing_round == request.commit.round) {
    end_commit(request, branch);
  }
  co_return copies == Copies::write_quorum ? CommitVerdict::done : CommitVerdict::unknown;
}

// Applies the changes in memory, for the requested slots that still have a prepare record. With
// Treatment::loose no election discards them. The next leader could not apply them again, because
// their dots would already count as seen.
runtime::Status IntentParticipant::apply_prepared(const CommitRequest& request,
                                                  const TransactionBranch& branch) {
  object::SlotSet slots;
  for (const uint16_t slot : request.slots) {
    if (has_intent(slot, request.commit)) slots.add(slot);
  }
  return commit_changes(env_, branch.prepared.all(), branch.origin, Treatment::loose,
                        [&](uint16_t slot) { return slots.contains(slot); });
}

// Applies the changes that are stored in the prepare records of the request's slots. This node need
// not have the earlier changes of the keys yet, because changes merge in any order.
Async<runtime::Status> IntentParticipant::apply_orphans(CommitRequest request) {
  TransactionChanges changes;
  for (const uint16_t slot : request.slots) {
    const auto intent = storage::Intent::decode(intents().find({slot, request.commit}));
    if (intent && !intent->batch.empty()) changes.push_back({slot, std::string(intent->batch)});
  }
  if (changes.empty()) co_return runtime::Status();
  ChangeApplier applier(env_, std::move(changes));
  runtime::Status status = co_await applier.decode();
  if (status) {
    status = co_await applier.load_flushed_keys();
  }
  for (const object::Key& key : applier.keys()) {
    if (status) status = env_.store().load_blocking(key);
  }
  if (!status) co_return status;
  if (!terms_of(request.slots)) co_return runtime::fail("the term has ended");
  co_return applier.commit(0, Treatment::loose);
}

Async<CommitVerdict> IntentParticipant::forget(CommitRequest request) {
  terms().erase({request.deciding_slot, request.commit});
  co_return CommitVerdict::done;
}

// ---- inquire

// Reports whether the transaction has committed. If there is no commit record, it aborts the
// transaction on this shard, so that no such record can be written later.
Async<CommitVerdict> IntentParticipant::inquire(CommitRequest request) {
  const std::vector<uint16_t> slots(1, request.deciding_slot);
  const std::optional<std::vector<TermId>> served = terms_of(slots);
  if (!served) co_return CommitVerdict::unknown;
  const bool has_committed = !intents().find({request.deciding_slot, request.commit}).empty();
  const BranchRef branch = env_.participant().find_branch(request.commit.transaction);
  if (!has_committed && branch != nullptr && branch->next_round <= request.commit.round) {
    env_.participant().end(request.commit.transaction);
  }
  if (!served->empty() && terms().serves(served->front())) terms().confirm(request.deciding_slot);
  std::vector<uint16_t> synced;
  if (has_committed && may_need_syncs(env_)) synced = slots;
  const Copies copies = co_await commit_records(request, *served, std::move(synced));
  if (copies == Copies::too_few) co_return CommitVerdict::unknown;
  co_return has_committed ? CommitVerdict::committed : CommitVerdict::aborted;
}

}  // namespace quorate::redis
