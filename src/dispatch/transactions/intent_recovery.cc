#include "dispatch/transactions/intent_recovery.h"

#include <algorithm>
#include <utility>

#include "quorate/engine/shard_engine.h"
#include "quorate/storage/store/election_store.h"

namespace quorate::redis {
namespace {

// A replica that does not coordinate the slot asks about an intent after this long.
constexpr uint64_t kForgottenIntentUs = 5'000'000;

}  // namespace

const storage::IntentTable& IntentRecovery::intents() const {
  return engine_.store().elections().intents();
}

bool IntentRecovery::coordinates(uint16_t slot) const {
  return engine_.shard_cluster()->terms().term_of(slot).has_value();
}

bool IntentRecovery::has_branch(const storage::CommitId& commit) const {
  const auto branch = engine_.participant().find_branch(commit.transaction);
  return branch != nullptr && branch->committing_round == commit.round;
}

bool IntentRecovery::has_orphans() const {
  return std::ranges::any_of(intents().all(), [this](const auto& of) {
    const storage::RecordId& id = of.first;
    return coordinates(id.slot) && !has_branch(id.commit) && storage::Intent::decode(of.second);
  });
}

std::vector<uint16_t> IntentRecovery::slots_of(const storage::CommitId& commit) const {
  std::vector<uint16_t> slots;
  for (const auto& [id, record] : intents().all()) {
    if (id.commit == commit) slots.push_back(id.slot);
  }
  return slots;
}

void IntentRecovery::check() {
  const uint64_t now_us = engine_.loop().clock().monotonic_us();
  std::map<storage::CommitId, Commit> commits;
  std::vector<std::pair<storage::CommitId, uint16_t>> due;
  for (const auto& [id, record] : intents().all()) {
    const auto known = commits_.find(id.commit);
    Commit& commit =
        commits.try_emplace(id.commit, known == commits_.end() ? Commit{now_us} : known->second)
            .first->second;
    if (commit.is_resolving || has_branch(id.commit)) continue;
    const auto intent = storage::Intent::decode(record);
    uint64_t delay_us = kOutcomeKeptUs;
    if (intent) delay_us = coordinates(id.slot) ? 0 : kForgottenIntentUs;
    if (now_us < commit.since_us + delay_us) continue;
    commit.is_resolving = true;
    due.emplace_back(id.commit, intent ? intent->deciding_slot : id.slot);
  }
  commits_ = std::move(commits);
  for (const auto& [commit, deciding_slot] : due) {
    engine_.coroutines().start(resolve(commit, deciding_slot));
  }
}

// An outcome is erased only after all intents were applied. So `aborted` makes a record needless
// even if the transaction has committed.
runtime::Async<void> IntentRecovery::resolve(storage::CommitId commit, uint16_t deciding_slot) {
  auto inquiry = inquire_outcome(engine_, commit, deciding_slot);
  const CommitVerdict verdict = co_await inquiry;
  if (verdict == CommitVerdict::aborted) {
    for (const uint16_t slot : slots_of(commit)) {
      engine_.shard_cluster()->terms().erase({slot, commit});
    }
  } else if (verdict == CommitVerdict::committed) {
    runtime::Async<void> completing = complete(commit, deciding_slot);
    co_await completing;
  }
  if (const auto at = commits_.find(commit); at != commits_.end()) at->second.is_resolving = false;
}

// A node that has become a lone one meanwhile holds no elections, and applies its own intents.
runtime::Async<void> IntentRecovery::complete(storage::CommitId commit, uint16_t deciding_slot) {
  coordinator::ShardCluster& cluster = *engine_.shard_cluster();
  CommitRequest request{CommitRequest::Kind::apply, commit, deciding_slot};
  for (const uint16_t slot : slots_of(commit)) {
    const bool may_apply = coordinates(slot) || !cluster.view()->has_elections();
    if (slot != deciding_slot && may_apply) request.slots.push_back(slot);
  }
  if (!request.slots.empty()) {
    runtime::Async<CommitVerdict> applying = participant_.apply(request);
    co_await applying;
  }

  const storage::RecordId id{deciding_slot, commit};
  const auto outcome = storage::TransactionOutcome::decode(intents().find(id));
  const auto known = commits_.find(commit);
  if (!outcome || !cluster.view()->self_coordinates(deciding_slot) || known == commits_.end() ||
      engine_.loop().clock().monotonic_us() < known->second.since_us + kOutcomeKeptUs) {
    co_return;
  }
  request.slots = outcome->slots;
  auto applying = apply_intents(engine_, std::move(request));
  const std::vector<uint16_t> failed = co_await applying;
  if (failed.empty()) cluster.terms().erase(id);
}

}  // namespace quorate::redis
