#include "dispatch/transactions/intent_recovery.h"

#include <algorithm>
#include <utility>

#include "quorate/engine/dispatch_env.h"
#include "quorate/storage/store/consensus/election_store.h"
#include "quorate/storage/store/consensus/intent_kinds.h"

#include "dispatch/transactions/replica_sync.h"

namespace quorate::redis {
namespace {

// A replica that does not lead the slot of a prepare record waits this long before it asks whether
// the transaction has committed.
constexpr uint64_t kForgottenIntentUs = 5'000'000;

}  // namespace

const storage::IntentTable& IntentRecovery::intents() const {
  return env_.store().elections().intents();
}

bool IntentRecovery::leads(uint16_t slot) const {
  return env_.shard_cluster()->terms().term_of(slot).has_value();
}

bool IntentRecovery::has_branch(const storage::CommitId& commit) const {
  const auto branch = env_.participant().find_branch(commit.transaction);
  return branch != nullptr && branch->committing_round == commit.round;
}

bool IntentRecovery::has_orphans() const {
  return std::ranges::any_of(intents().all(), [this](const auto& of) {
    const storage::RecordId& id = of.first;
    if (!leads(id.slot)) return false;
    if (storage::role_of(id) == storage::RecordRole::spill_owner) {
      return storage::replaced_key(id, of.second) &&
             env_.participant().find_branch(id.commit.transaction) == nullptr;
    }
    return !has_branch(storage::commit_of(id)) && storage::Intent::decode(of.second);
  });
}

std::vector<storage::RecordId> IntentRecovery::records_of(const storage::CommitId& commit) const {
  std::vector<storage::RecordId> ids;
  for (const auto& [id, record] : intents().all()) {
    const bool is_owner = storage::role_of(id) == storage::RecordRole::spill_owner;
    if (storage::commit_of(id) == commit && !is_owner) ids.push_back(id);
  }
  return ids;
}

bool IntentRecovery::is_abandoned(const storage::RecordId& owner) const {
  const auto branch = env_.participant().find_branch(owner.commit.transaction);
  return branch == nullptr && !abandoning_.contains(owner) &&
         intents().find(storage::with_role(owner, storage::RecordRole::spill_intent)).empty();
}

runtime::Async<void> IntentRecovery::abandon(storage::RecordId owner) {
  abandoning_.insert(owner);
  co_await participant_.spills().abandon(owner);
  abandoning_.erase(owner);
}

void IntentRecovery::check() {
  const uint64_t now_us = env_.loop().clock().monotonic_us();
  std::map<storage::CommitId, Commit> commits;
  std::vector<std::pair<storage::CommitId, uint16_t>> due;
  std::vector<storage::RecordId> abandoned;
  for (const auto& [id, record] : intents().all()) {
    const bool is_owner = storage::role_of(id) == storage::RecordRole::spill_owner;
    const storage::CommitId of = is_owner ? id.commit : storage::commit_of(id);
    const auto known = commits_.find(of);
    Commit& commit =
        commits.try_emplace(of, known == commits_.end() ? Commit{now_us} : known->second)
            .first->second;
    if (commit.is_resolving || has_branch(of)) continue;
    const auto intent = storage::Intent::decode(record);
    uint64_t delay_us = kOutcomeKeptUs;
    if (intent) delay_us = leads(id.slot) ? 0 : kForgottenIntentUs;
    if (is_owner && !env_.clustered()) delay_us = 0;  // Records lock no keys on a lone node.
    if (now_us < commit.since_us + delay_us) continue;
    if (is_owner) {
      if (is_abandoned(id)) abandoned.push_back(id);
      continue;
    }
    commit.is_resolving = true;
    due.emplace_back(of, intent ? intent->deciding_slot : id.slot);
  }
  commits_ = std::move(commits);
  for (const auto& [commit, deciding_slot] : due) {
    env_.coroutines().start(resolve(commit, deciding_slot));
  }
  for (const storage::RecordId& owner : abandoned) env_.coroutines().start(abandon(owner));
}

// Asks whether the transaction has committed, and then completes it or erases its records. A
// committed transaction also reads as `aborted` once its commit record is erased. Erasing is right
// then too, because all its changes were applied before that.
runtime::Async<void> IntentRecovery::resolve(storage::CommitId commit, uint16_t deciding_slot) {
  const CommitVerdict verdict = co_await inquire_outcome(env_, commit, deciding_slot);
  if (verdict == CommitVerdict::aborted) {
    for (const storage::RecordId& id : records_of(commit)) env_.shard_cluster()->terms().erase(id);
  } else if (verdict == CommitVerdict::committed) {
    co_await complete(commit, deciding_slot);
  }
  if (const auto at = commits_.find(commit); at != commits_.end()) at->second.is_resolving = false;
}

// Applies a committed transaction's prepared changes in the slots that this node leads, or in all
// slots if there are no elections. After kOutcomeKeptUs the leader of `deciding_slot` also has the
// other groups apply their changes, and then erases the commit record.
runtime::Async<void> IntentRecovery::complete(storage::CommitId commit, uint16_t deciding_slot) {
  coordinator::ShardCluster& cluster = *env_.shard_cluster();
  CommitRequest request{CommitRequest::Kind::apply, commit, deciding_slot};
  const storage::RecordId id{deciding_slot, commit};
  for (const storage::RecordId& record : records_of(commit)) {
    const bool may_apply = leads(record.slot) || !cluster.view()->has_elections();
    const bool is_new = request.slots.empty() || request.slots.back() != record.slot;
    if (record != id && may_apply && is_new) request.slots.push_back(record.slot);
  }
  for (bool is_advancing = !request.slots.empty(); is_advancing;) {
    const CommitVerdict verdict = co_await participant_.apply(request);
    is_advancing = verdict == CommitVerdict::advancing;
  }

  const auto outcome = storage::TransactionOutcome::decode(intents().find(id));
  const auto known = commits_.find(commit);
  if (!outcome || !cluster.view()->self_leads(deciding_slot) || known == commits_.end() ||
      env_.loop().clock().monotonic_us() < known->second.since_us + kOutcomeKeptUs) {
    co_return;
  }
  request.slots = outcome->slots;
  std::vector<uint16_t> groups = one_slot_per_group(env_, request.slots);
  const std::vector<uint16_t> failed = co_await apply_intents(env_, std::move(request));
  if (!failed.empty()) co_return;
  if (groups.size() > 1 && may_need_syncs(env_)) {
    co_await sync_replicas(env_, commit, std::move(groups), SyncedBy::all_replicas);
  }
  cluster.terms().erase(id);
}

}  // namespace quorate::redis
