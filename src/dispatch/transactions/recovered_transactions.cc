#include "dispatch/transactions/recovered_transactions.h"

#include <optional>
#include <ranges>
#include <utility>
#include <vector>

#include "quorate/engine/dispatch_env.h"
#include "quorate/object/codec.h"
#include "quorate/object/wire.h"
#include "quorate/runtime/log.h"
#include "quorate/storage/store/recovery/commit_records.h"

#include "dispatch/transactions/loose_commit.h"

namespace quorate::redis {
namespace {

constexpr std::string_view kHasRecordResponse = "\1";
constexpr uint64_t kRecordRetryUs = 500'000, kRecordPatienceUs = 3'000'000;

struct RecordProbe {
  static constexpr auto kService = cluster::PeerService::transaction_record;
  using Response = wire::Bytes;  // kHasRecordResponse if the node has the record

  uint64_t transaction_id = 0;

  void fields(this auto& self, auto& io) {
    io(wire::tag(uint8_t{3}), wire::fixed(self.transaction_id));
  }
};

}  // namespace

void RecoveredTransactions::serve(cluster::PeerCalls& calls) {
  calls.serve<RecordProbe>([this](const object::NodeId&, RecordProbe probe, auto reply) {
    const bool has_record = env_.store().commit_records().all().contains(probe.transaction_id);
    reply({has_record ? kHasRecordResponse : ""});
  });
}

bool RecoveredTransactions::empty() const { return env_.store().commit_records().all().empty(); }

void RecoveredTransactions::complete() {
  const storage::CommitRecords& saved = env_.store().commit_records();
  if (!saved.recovering() || std::exchange(has_begun_, true)) return;
  const auto transactions = saved.all() | std::views::keys | std::ranges::to<std::vector>();
  unapplied_ = transactions.size() + 1;
  for (const uint64_t transaction_id : transactions) {
    env_.coroutines().start(complete_one(transaction_id));
  }
  count_applied();
}

// Completes or drops the transaction of one commit record. The record is erased only when all its
// changes are certainly delivered, so that another restart repeats the delivery.
runtime::Async<void> RecoveredTransactions::complete_one(uint64_t transaction_id) {
  storage::CommitRecords& saved = env_.store().commit_records();
  const storage::CommitRecord record = saved.all().at(transaction_id);
  object::ByteReader in(record.body);
  const auto origin = wire::read<object::NodeId>(in);
  const auto changes = wire::read<TransactionChanges>(in);
  bool is_due = in.finished();
  if (!is_due) spdlog::error("The commit record of a transaction is malformed, and is dropped");
  if (is_due && !record.committed) is_due = co_await may_have_committed(origin, transaction_id);
  if (is_due) {
    spdlog::info("Completing a transaction that an earlier release has left open");
    if (!record.committed) saved.put(transaction_id, {true, record.body});
    co_await apply_here(changes);
  }
  count_applied();
  while (is_due) {
    runtime::Future<bool> is_uncertain(env_.loop());
    deliver_changes(env_, transaction_id, changes, is_uncertain.setter());
    is_due = co_await is_uncertain;
    if (is_due) co_await runtime::delay(env_.loop(), kRecordRetryUs);
  }
  saved.erase(transaction_id);
}

runtime::Async<bool> RecoveredTransactions::may_have_committed(object::NodeId origin,
                                                               uint64_t transaction_id) {
  coordinator::ShardCluster& cluster = *env_.shard_cluster();
  const runtime::Clock& clock = env_.loop().clock();
  const uint64_t deadline_us = clock.monotonic_us() + kRecordPatienceUs;
  while (origin != cluster.view()->self_id() && clock.monotonic_us() < deadline_us) {
    runtime::Future<std::optional<bool>> probe(env_.loop());
    cluster.calls().call(
        origin, RecordProbe{transaction_id}, kRecordRetryUs,
        [set = probe.setter()](const auto& response) {
          set(response ? std::optional(response->bytes == kHasRecordResponse) : std::nullopt);
        });
    const std::optional<bool> has_record = co_await probe;
    if (has_record) co_return *has_record;
    co_await runtime::delay(env_.loop(), kRecordRetryUs);
  }
  co_return true;
}

// Applies the changes to this shard's replicas, without sending them to other nodes.
runtime::Async<void> RecoveredTransactions::apply_here(TransactionChanges changes) {
  coordinator::ShardCluster& cluster = *env_.shard_cluster();
  const auto view = cluster.view();
  for (const coordinator::SlotChanges& of : changes) {
    if (!env_.store().shape().owns(of.slot) || !view->holds(of.slot, view->self())) continue;
    runtime::Future<bool> applied(env_.loop());
    cluster.replicator().access().apply(view->self_id(), of.batch,
                                        [set = applied.setter()](auto...) { set(true); });
    co_await applied;
  }
}

// Counts one commit record as applied. After the last, the shard takes part in elections again.
void RecoveredTransactions::count_applied() {
  if (--unapplied_ == 0) env_.store().commit_records().end_recovery();
}

}  // namespace quorate::redis
