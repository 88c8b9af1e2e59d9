#include "quorate/dispatch/transactions/transaction_participant.h"

#include <algorithm>
#include <functional>
#include <span>
#include <utility>
#include <vector>

#include "quorate/dispatch/routing/batch_run.h"
#include "quorate/dispatch/transactions/prepared_keys.h"
#include "quorate/engine/dispatch_env.h"
#include "quorate/runtime/log.h"
#include "quorate/storage/store/consensus/election_store.h"

#include "dispatch/transactions/intent_participant.h"
#include "dispatch/transactions/intent_recovery.h"
#include "dispatch/transactions/recovered_transactions.h"
#include "dispatch/transactions/shared_transactions.h"
#include "dispatch/transactions/transaction_branch.h"
#include "dispatch/transactions/transaction_step.h"
#include "dispatch/transactions/versioned_reads.h"

namespace quorate::redis {
namespace {

constexpr uint64_t kBranchCheckUs = 500'000;

}  // namespace

TransactionParticipant::TransactionParticipant(DispatchEnv& env)
    : env_(env),
      recovered_(std::make_unique<RecoveredTransactions>(env)),
      intents_(std::make_unique<IntentParticipant>(env)),
      recovery_(std::make_unique<IntentRecovery>(env, *intents_)),
      shared_(std::make_unique<SharedTransactions>(env)) {}

TransactionParticipant::~TransactionParticipant() = default;

// ---- at the transaction coordinator

// The lower 32 bits of the id are a counter, because random numbers would collide at thousands of
// transactions a second.
uint64_t TransactionParticipant::next_transaction_id() {
  const uint64_t incarnation = std::hash<std::string_view>()(env_.control().info().run_id);
  return (incarnation << 32) | (env_.scheduler().next_transaction_id() & UINT32_MAX);
}

// ---- at a participant

void TransactionParticipant::serve(cluster::PeerCalls& calls) {
  using enum cluster::PeerService;
  for (const auto service : {transaction_step, transaction_step_in_term, transaction_try_lock,
                             transaction_commit, transaction_keys}) {
    calls.serve(service, std::bind_front(&TransactionParticipant::handle, this, service));
  }
  env_.shard_cluster()->terms().on_change([this] { check_branches(); });
  recovered_->serve(calls);
  serve_versioned_reads(env_, calls);
}

bool TransactionParticipant::has_locked(uint64_t transaction_id, const object::Key& key) const {
  const auto at = branches_.find(transaction_id);
  return at != branches_.end() && at->second->has_locked(key);
}

bool TransactionParticipant::try_lock(uint64_t transaction_id, const object::Key& key) {
  using coordinator::Admission;
  const Admission& admission = env_.shard_cluster()->admission();
  const auto at = branches_.find(transaction_id);
  return at != branches_.end() && at->second->arrived && !at->second->locking &&
         env_.store().shape().owns(key.slot) &&
         admission.is_current(key, Admission::Certainty::to_read) && lock_if_free(*at->second, key);
}

bool TransactionParticipant::lock_if_free(Branch& branch, const object::Key& key) {
  coordinator::ShardCluster& cluster = *env_.shard_cluster();
  const bool is_free = !no_wait_steps_.contains(key.id()) &&
                       cluster.admission().pass(key, coordinator::Admission::Need::change, {}) &&
                       branch.join_term(cluster.terms(), key.slot);
  if (is_free) lock(branch, {&key, 1});
  return is_free;
}

void TransactionParticipant::lock(Branch& branch, std::span<const object::Key> keys) {
  new_ids_.clear();
  for (const object::Key& key : keys) {
    const uint64_t id = key.id();
    if (!branch.keys.insert(id).second) continue;
    new_ids_.push_back(id);
    if (branch.protocol != Branch::Protocol::intents) continue;
    branch.named_keys.push_back({branch.names.emplace_back(key.name), key.hash, key.slot, key.db});
  }
  env_.scheduler().lock_table().keep(new_ids_);
  const uint16_t slot = keys.front().slot;
  if (!branch.slot_set.insert(slot).second) return;
  env_.store().pins().retain(slot);
  branch.slots.push_back(slot);
}

bool TransactionParticipant::is_writing_large_value() const {
  return std::ranges::any_of(branches_, [](const auto& of) {
    return of.second->has_unprepared_changes || !of.second->spills.empty();
  });
}

bool TransactionParticipant::is_recovering() const {
  return !recovered_->empty() || recovery_->has_orphans();
}

void TransactionParticipant::handle(cluster::PeerService service, const object::NodeId& from,
                                    std::string_view request, Done done) {
  if (service == cluster::PeerService::transaction_commit) {
    auto decoded = wire::decode<CommitRequest>(request);
    if (!decoded) return done({});
    return env_.coroutines().start(intents_->serve(from, *std::move(decoded), std::move(done)));
  }
  if (service == cluster::PeerService::transaction_keys)
    return done(list_prepared_keys(env_, request));
  handle_step(*this, from, service, request, std::move(done));
}

std::shared_ptr<TransactionBranch> TransactionParticipant::find_branch(
    uint64_t transaction_id) const {
  const auto at = branches_.find(transaction_id);
  return at == branches_.end() ? nullptr : at->second;
}

void TransactionParticipant::end(uint64_t transaction_id) {
  const auto at = branches_.find(transaction_id);
  if (at == branches_.end()) return;
  const std::shared_ptr<Branch> branch = at->second;
  branches_.erase(at);
  branch->ended = true;
  for (const ValueSpill& spill : branch->spills) branch->prepared.empty_spilled(spill.key());
  const bool may_have_records = !branch->intent_slots.empty() || branch->has_unprepared_changes;
  if (may_have_records && !env_.store().elections().intents().all().empty())
    env_.run_after(0, [this] { recovery_->check(); });
  if (branch->locking) {
    unlock_keys(*branch);
  } else {
    release(*branch);
  }
  env_.clients().check_drained();
}

// Aborts a transaction on this shard without a request from its transaction coordinator. A key that
// it has only partly restored is removed, if this node still leads the slots. The transaction
// coordinator can no longer do that, and with Protocol::loose there is no record for recovery.
void TransactionParticipant::end_abandoned_branch(uint64_t transaction_id) {
  const auto at = branches_.find(transaction_id);
  if (at == branches_.end()) return;
  const Branch& branch = *at->second;
  if (branch.partial && env_.shard_cluster()->admission().rely_on(branch.slots)) {
    const auto& [db, name, slot] = *branch.partial;
    const object::Key key = object::Key::in_slot(slot, name, db, env_.hash_seed());
    const std::string_view args[] = {"del", name};
    BatchRun removal(env_);
    removal.add({.spec = env_.commands().find(args), .args = args, .keys = {&key, 1}, .db = db});
    removal.run_locked();
  }
  end(transaction_id);
}

void TransactionParticipant::unlock_keys(Branch& branch) {
  for (const uint16_t slot : std::exchange(branch.slots, {})) env_.store().pins().release(slot);
  const coordinator::SlotLockTable::KeyIds keys(branch.keys.begin(), branch.keys.end());
  branch.keys.clear();
  branch.slot_set.clear();
  env_.scheduler().lock_table().unlock(keys);
}

void TransactionParticipant::release(Branch& branch) {
  unlock_keys(branch);
  coordinator::SlotLockTable& lock_table = env_.scheduler().lock_table();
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
  return at->second->take_new_changes();
}

void TransactionParticipant::abort_earlier_incarnations(const object::NodeId& node,
                                                        uint64_t transaction_id) {
  if (std::exchange(incarnations_[node], transaction_id >> 32) == transaction_id >> 32) return;
  std::vector<uint64_t> earlier;
  for (const auto& [of, branch] : branches_) {
    const bool is_earlier = of >> 32 != transaction_id >> 32;
    if (branch->from == node && is_earlier) earlier.push_back(of);
  }
  for (const uint64_t of : earlier) end_abandoned_branch(of);
}

bool TransactionParticipant::has_slot_moved(const Branch& branch) const {
  const cluster::ClusterView& view = *env_.shard_cluster()->view();
  return std::ranges::any_of(branch.slots, [&](uint16_t slot) { return !view.self_leads(slot); });
}

object::SlotSet TransactionParticipant::before_handover() {
  object::SlotSet withheld;
  for (const auto& [transaction_id, branch] : branches_) {
    if (branch->protocol == Branch::Protocol::intents) continue;
    if (branch->prepared.empty() || !has_slot_moved(*branch)) continue;
    for (const uint16_t slot : branch->slots) withheld.add(slot);
  }
  return withheld;
}

// Aborts each transaction here whose locks are of a term that has ended, and each read-only one
// with a slot that another node leads now. The reads of the latter are no longer valid, and it
// could deadlock: the new leader's changes would wait here for the keys, while the transaction
// waits for that node. One with Protocol::loose and prepared changes stays, because it may have
// committed.
void TransactionParticipant::end_branches_of_moved_slots() {
  std::vector<uint64_t> moved;
  for (const auto& [transaction_id, branch] : branches_) {
    const bool only_reads = !branch->has_unprepared_changes && branch->prepared.empty();
    if ((only_reads && has_slot_moved(*branch)) ||
        branch->has_lost_term(env_.shard_cluster()->terms()))
      moved.push_back(transaction_id);
  }
  for (const uint64_t transaction_id : moved) end_abandoned_branch(transaction_id);
}

// Whether the transaction coordinator is unreachable, or has sent no request of this transaction
// for kLockLeaseUs. A reachable node that sends nothing at all gets much longer, because it is busy
// with a long command, perhaps of this transaction.
bool TransactionParticipant::is_abandoned(const Branch& branch, uint64_t now_us) {
  coordinator::ShardCluster& cluster = *env_.shard_cluster();
  if (!cluster.seems_reachable(branch.from)) return true;
  const bool is_busy = branch.from != cluster.view()->self_id() &&
                       now_us >= cluster.calls().received_us(branch.from) + kLockLeaseUs / 2;
  return now_us > branch.last_step_us + (is_busy ? cluster::CallTimeout::kBusyUsMax : kLockLeaseUs);
}

// It is safe to release the locks of a transaction whose coordinator is gone. If it has committed,
// IntentRecovery completes it from its prepare records, and if not, it has no effect.
void TransactionParticipant::check_branches() {
  end_branches_of_moved_slots();
  recovered_->complete();
  recovery_->check();
  const uint64_t now = env_.loop().clock().monotonic_us();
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
    end_abandoned_branch(transaction_id);
  }
}

void TransactionParticipant::schedule_check() {
  if (branches_.empty()) return;
  env_.loop().start_once(timer_, kBranchCheckUs, [this] {
    check_branches();
    schedule_check();
  });
}

}  // namespace quorate::redis
