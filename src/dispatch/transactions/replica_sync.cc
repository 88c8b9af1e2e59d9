#include "dispatch/transactions/replica_sync.h"

#include <algorithm>
#include <set>
#include <utility>

#include "quorate/cluster/data_format.h"
#include "quorate/engine/dispatch_env.h"
#include "quorate/storage/store/consensus/election_store.h"

#include "dispatch/transactions/step_requests.h"

namespace quorate::redis {
namespace {

constexpr uint64_t kRecordArrivalUs = 200'000;
constexpr uint64_t kReplicaSyncTimeoutUs = 2'000'000;

// The index of a slot, and whether one of its replicas has synced the record.
using SyncResult = std::pair<size_t, bool>;

runtime::Async<void> call_replica(DispatchEnv& env, StepRequest request, size_t index,
                                  runtime::Channel<SyncResult>::Sender send) {
  const StepResponse response = co_await call_step(env, std::move(request));
  send(SyncResult(index, verdict_in(response) == CommitVerdict::done));
}

}  // namespace

bool may_need_syncs(ShardEnv& env) {
  return env.store().shape().is_persistent && !env.scheduler().syncs_always() &&
         env.shard_cluster()->view()->data_format() >= cluster::kTransactionFormat;
}

std::vector<uint16_t> one_slot_per_group(ShardEnv& env, std::span<const uint16_t> slots) {
  const cluster::SlotGroups& groups = env.shard_cluster()->view()->groups();
  std::set<std::pair<cluster::GroupId, unsigned>> seen;
  std::vector<uint16_t> firsts;
  for (const uint16_t slot : slots) {
    if (seen.emplace(groups.of(slot).id, env.scheduler().shard_of(slot)).second)
      firsts.push_back(slot);
  }
  return firsts;
}

runtime::Async<void> sync_replicas(DispatchEnv& env, storage::CommitId commit,
                                   std::vector<uint16_t> slots, SyncedBy wanted) {
  struct Awaited {
    size_t responses = 0, records = 0;
  };
  const auto view = env.shard_cluster()->view();
  const runtime::Channel<SyncResult> results;
  std::vector<Awaited> awaited;
  for (const uint16_t slot : slots) {
    CommitRequest sync{CommitRequest::Kind::sync, commit, slot};
    if (wanted == SyncedBy::majority_with_record) sync.slots = {slot};
    for (const cluster::ClusterView::Place place : view->replicas(slot)) {
      StepRequest request = request_to({{}, env.scheduler().shard_of(slot)}, sync);
      if (place != view->self()) request.to.node = view->member(place).id;
      request.timeout = cluster::CallTimeout::while_healthy(kReplicaSyncTimeoutUs);
      env.coroutines().start(
          call_replica(env, std::move(request), awaited.size(), results.sender()));
    }
    const size_t replicas = view->replicas(slot).size();
    awaited.push_back({replicas, replicas / 2 + 1});
  }
  const auto is_open = [](const Awaited& of) { return of.responses != 0 && of.records != 0; };
  while (std::ranges::any_of(awaited, is_open)) {
    const SyncResult result = co_await results;
    Awaited& of = awaited[result.first];
    --of.responses;
    if (result.second && of.records != 0) --of.records;
  }
}

// If the request names a slot, this waits briefly for the transaction's prepare or commit record
// before the fsync, because the request may overtake the replication of that record.
runtime::Async<CommitVerdict> sync_own_journal(ShardEnv& env, CommitRequest request) {
  const storage::IntentTable& intents = env.store().elections().intents();
  const storage::RecordId id{request.deciding_slot, request.commit};
  bool has_record = false;
  if (!request.slots.empty()) {
    auto arriving = env.conditions().until([&intents, id] { return !intents.find(id).empty(); },
                                           kRecordArrivalUs);
    has_record = co_await arriving;
  }
  const runtime::Signal synced;
  env.scheduler().when_synced(synced.sender());
  co_await synced;
  co_return has_record ? CommitVerdict::done : CommitVerdict::unknown;
}

}  // namespace quorate::redis
