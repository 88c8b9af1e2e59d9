#include "quorate/dispatch/upgrade/transaction_records.h"

#include <algorithm>
#include <string>
#include <utility>

#include "quorate/cluster/node_id.h"
#include "quorate/engine/shard_engine.h"
#include "quorate/object/codec.h"
#include "quorate/runtime/log.h"
#include "quorate/storage/store/commit_records.h"

namespace quorate::redis {
namespace {

constexpr uint64_t kRecordCheckUs = 500'000;
constexpr uint64_t kRecordLateUs = 3'000'000;
// The shorter timeout for a record whose changes were applied here. That happens when slots change
// their coordinator, for example after an unnoticed restart of the transaction coordinator. Until
// the transaction is complete, this node may be the only one that knows all of it.
constexpr uint64_t kAppliedLateUs = 100'000;
constexpr uint64_t kRecordTimeoutUs = 1'000'000;
constexpr std::string_view kHasRecordResponse = "\1";

// Sends the record to as many nodes as are needed, and to a further node for each one that fails.
runtime::Async<void> replicate_record(ShardEngine& origin, std::string request,
                                      std::vector<object::NodeId> nodes, size_t needed,
                                      TransactionRecords::Recorded recorded) {
  const runtime::Channel<std::pair<object::NodeId, bool>> responses;
  std::vector<object::NodeId> acknowledged;
  size_t sent = 0, in_flight = 0;
  while (acknowledged.size() < needed) {
    for (; sent < nodes.size() && acknowledged.size() + in_flight < needed; ++sent, ++in_flight) {
      origin.shard_cluster()->calls().call(
          nodes[sent], cluster::PeerService::transaction_record, request,
          cluster::CallTimeout::while_healthy(kRecordTimeoutUs),
          [send = responses.sender(), node = nodes[sent]](cluster::PeerCalls::Response response) {
            send(node, response.has_value());
          });
    }
    if (in_flight == 0) break;
    const std::pair<object::NodeId, bool> response = co_await responses;
    --in_flight;
    if (response.second) acknowledged.push_back(response.first);
  }
  recorded(std::move(acknowledged));
}

std::string record_request(uint8_t kind, uint64_t transaction_id) {
  std::string request;
  object::ByteWriter out(request);
  out.byte(kind);
  out.fixed64(transaction_id);
  return request;
}

}  // namespace

// ---- at the transaction coordinator

// This node journals its own record last. If it were first, a crash could leave the only record on
// a node that is down, while the others release the locks and go on without the transaction.
void TransactionRecords::record(uint64_t transaction_id, Changes changes, Recorded recorded) {
  std::vector<object::NodeId> first;
  for (const coordinator::SlotChanges& of : changes) {
    const auto node = engine_.shard_cluster()->route(of.slot, coordinator::Access::change);
    if (node && !std::ranges::contains(first, *node)) first.push_back(*node);
  }
  std::ranges::sort(first);
  keep_record(transaction_id, engine_.shard_cluster()->view()->self_id(), std::move(changes));
  auto copied = [this, transaction_id, recorded = std::move(recorded)](auto nodes) mutable {
    commit(transaction_id);
    when_journaled([recorded = std::move(recorded), nodes = std::move(nodes)]() mutable {
      recorded(std::move(nodes));
    });
  };
  replicate(keep, transaction_id, std::move(first), std::move(copied));
}

// Has W - 1 other nodes journal a copy of the record.
void TransactionRecords::replicate(Kind kind, uint64_t transaction_id,
                                   std::vector<object::NodeId> first, Recorded recorded) {
  std::string request = record_request(kind, transaction_id);
  object::ByteWriter out(request);
  coordinator::encode_changes(records_[transaction_id].changes, out);
  const cluster::ClusterView& view = *engine_.shard_cluster()->view();
  for (const auto& member : view.members()) {
    const bool known = std::ranges::contains(first, member.id);
    if (!known && member.healthy() && member.id != view.self_id()) first.push_back(member.id);
  }
  engine_.coroutines().start(replicate_record(engine_, std::move(request), std::move(first),
                                              view.quorum().write - 1, std::move(recorded)));
}

void TransactionRecords::forget(uint64_t transaction_id,
                                const std::vector<object::NodeId>& recorded) {
  erase(transaction_id);
  const std::string request = record_request(drop, transaction_id);
  for (const object::NodeId& node : recorded) {
    engine_.shard_cluster()->calls().call(node, cluster::PeerService::transaction_record, request,
                                          kRecordTimeoutUs, [](const auto&) {});
  }
}

// ---- at a node that keeps a copy

void TransactionRecords::serve(cluster::PeerCalls& calls) {
  calls.serve(
      cluster::PeerService::transaction_record,
      [this](const object::NodeId& from, std::string_view request,
             const cluster::PeerCalls::Reply& reply) { handle_request(from, request, reply); });
}

void TransactionRecords::handle_request(const object::NodeId& from, std::string_view request,
                                        const cluster::PeerCalls::Reply& reply) {
  restore();
  object::ByteReader in(request);
  const uint8_t kind = in.byte();
  const uint64_t transaction_id = in.fixed64();
  if (in.finished()) {
    if (kind == drop) erase(transaction_id);
    if (kind == drop || kind == probe) reply(has(transaction_id) ? kHasRecordResponse : "");
    return;
  }
  Changes changes = coordinator::decode_changes(in);
  if ((kind != keep && kind != recover) || !in.finished()) return;
  // A transaction that commits in several steps replaces its record in each.
  if (kind == keep || !has(transaction_id)) keep_record(transaction_id, from, std::move(changes));
  Record& record = records_[transaction_id];
  record.from = from;
  // A transaction coordinator with a full disk cannot journal the deciding record.
  record.committed = record.committed || !engine_.shard_cluster()->seems_healthy(from);
  journal(transaction_id, record);
  when_journaled([reply] { reply({}); });
}

// ---- records

TransactionRecords::Record& TransactionRecords::keep_record(uint64_t transaction_id,
                                                            const object::NodeId& from,
                                                            Changes changes) {
  Record& record = records_[transaction_id];
  record = {from, engine_.loop().clock().monotonic_us(), std::move(changes)};
  schedule_check();
  return record;
}

void TransactionRecords::journal(uint64_t transaction_id, const Record& record) {
  std::string body;
  object::ByteWriter out(body);
  cluster::write_node_id(out, record.from);
  coordinator::encode_changes(record.changes, out);
  engine_.store().commit_records().put(transaction_id, {record.committed, std::move(body)});
}

void TransactionRecords::commit(uint64_t transaction_id) {
  const auto at = records_.find(transaction_id);
  if (at == records_.end() || std::exchange(at->second.committed, true)) return;
  journal(transaction_id, at->second);
}

// The task may change keys, so it runs in a turn of its own and not at the end of this one.
void TransactionRecords::when_journaled(runtime::Task task) {
  if (!engine_.store().write_refusal().empty()) return engine_.loop().post(std::move(task));
  engine_.coordinator().after_journal(
      [&loop = engine_.loop(), task = std::move(task)]() mutable { loop.post(std::move(task)); });
}

void TransactionRecords::erase(uint64_t transaction_id) {
  records_.erase(transaction_id);
  engine_.store().commit_records().erase(transaction_id);
  end_recovery_if_done();
}

// ---- taking over

void TransactionRecords::schedule_check() {
  if (records_.empty() || timer_ != nullptr) return;
  timer_ = engine_.loop().start_timer(kRecordCheckUs, 0, [this] {
    const auto timer = std::move(timer_);
    complete_late_transactions();
  });
}

// Applies the changes to this shard's replicas, without sending them to other nodes.
void TransactionRecords::apply(const Record& record, runtime::Task applied) {
  struct Pending {
    size_t batches = 1;
    runtime::Task applied;
  };
  const auto pending = std::make_shared<Pending>(Pending{1, std::move(applied)});
  const auto one_applied = [pending](auto...) {
    if (--pending->batches == 0) pending->applied();
  };
  coordinator::ShardCluster& cluster = *engine_.shard_cluster();
  const cluster::ClusterView& view = *cluster.view();
  for (const coordinator::SlotChanges& of : record.changes) {
    if (!engine_.store().shape().owns(of.slot) || !view.holds(of.slot, view.self())) continue;
    ++pending->batches;
    cluster.replicator().access().apply(view.self_id(), of.batch, one_applied);
  }
  one_applied();
}

void TransactionRecords::apply_to_replicas() {
  for (auto& [transaction_id, record] : records_) {
    if (record.recovering || std::exchange(record.applied, true)) continue;
    engine_.run_after(kAppliedLateUs, [this] { complete_late_transactions(); });
    commit(transaction_id);
    apply(record, [] {});
  }
}

void TransactionRecords::complete_late_transactions() {
  restore();
  const uint64_t now = engine_.loop().clock().monotonic_us();
  std::vector<uint64_t> late, in_doubt;
  for (const auto& [transaction_id, record] : records_) {
    if (record.delivering) continue;
    const uint64_t timeout_us = record.applied ? kAppliedLateUs : kRecordLateUs;
    const bool is_due = record.recovering ? record.committed
                                          : !engine_.shard_cluster()->seems_reachable(record.from);
    if (is_due || now >= record.since_us + timeout_us) {
      late.push_back(transaction_id);
    } else if (record.recovering && !record.resolving) {
      in_doubt.push_back(transaction_id);
    }
  }
  if (!late.empty()) {
    spdlog::info("Recovering {} transactions that their coordinator has not completed",
                 late.size());
  }
  for (const uint64_t transaction_id : late) take_over(transaction_id);
  for (const uint64_t transaction_id : in_doubt) resolve(transaction_id);
  schedule_check();
}

void TransactionRecords::take_over(uint64_t transaction_id) {
  commit(transaction_id);
  Record& record = records_[transaction_id];
  record.delivering = true;
  when_journaled([this, transaction_id, changes = record.changes]() mutable {
    deliver_(transaction_id, std::move(changes),
             [this, transaction_id](bool uncertain) { delivered(transaction_id, uncertain); });
  });
  if (!record.recovering || std::exchange(record.applied, true)) return;
  apply(record, [this, transaction_id] {
    if (const auto at = records_.find(transaction_id); at != records_.end()) {
      at->second.recovering = false;
    }
    end_recovery_if_done();
  });
}

// The record is kept until the delivery is certain, so that a slot's next coordinator finds the
// changes here.
void TransactionRecords::delivered(uint64_t transaction_id, bool uncertain) {
  const auto at = records_.find(transaction_id);
  if (at == records_.end()) return;
  if (!uncertain) return forget(transaction_id, std::exchange(at->second.copies, {}));
  at->second.delivering = false;
  schedule_check();
}

// ---- recovery

void TransactionRecords::restore() {
  storage::CommitRecords& saved = engine_.store().commit_records();
  if (!saved.recovering() || std::exchange(restored_, true)) return;
  for (const auto& [transaction_id, record] : storage::CommitRecordMap(saved.all())) {
    if (has(transaction_id)) continue;
    object::ByteReader in(record.body);
    const object::NodeId from = cluster::read_node_id(in);
    Changes changes = coordinator::decode_changes(in);
    if (!in.finished()) {
      spdlog::error("The commit record of a transaction is malformed, and is dropped");
      saved.erase(transaction_id);
      continue;
    }
    Record& restored = keep_record(transaction_id, from, std::move(changes));
    restored.committed = record.committed;
    restored.recovering = true;
  }
  end_recovery_if_done();
}

// Decides the outcome of a recovered copy. If its transaction coordinator is down, this node takes
// that role for good, and commits when W nodes have the record. With the only record it could crash
// again, and return with the changes after other commands have used the keys.
void TransactionRecords::resolve(uint64_t transaction_id) {
  Record& record = records_[transaction_id];
  record.resolving = true;
  const object::NodeId self = engine_.shard_cluster()->view()->self_id();
  if (record.from != self) {
    if (engine_.shard_cluster()->seems_reachable(record.from))
      return probe_coordinator(transaction_id);
    record.from = self;
    journal(transaction_id, record);
  }
  replicate(recover, transaction_id, {}, [this, transaction_id](std::vector<object::NodeId> nodes) {
    Record* const copied = end_resolving(transaction_id);
    if (copied == nullptr) return;
    copied->copies = std::move(nodes);
    if (copied->copies.size() + 1 >= engine_.shard_cluster()->view()->quorum().write) {
      take_over(transaction_id);
    }
  });
}

// If the transaction coordinator has no record, other commands may have used the keys since, and
// the copy must not be applied.
void TransactionRecords::probe_coordinator(uint64_t transaction_id) {
  engine_.shard_cluster()->calls().call(
      records_[transaction_id].from, cluster::PeerService::transaction_record,
      record_request(probe, transaction_id), cluster::CallTimeout::while_healthy(kRecordTimeoutUs),
      [this, transaction_id](const cluster::PeerCalls::Response& response) {
        if (end_resolving(transaction_id) == nullptr || !response) return;
        if (*response == kHasRecordResponse) {
          take_over(transaction_id);
        } else {
          erase(transaction_id);
        }
      });
}

// Returns the record if it is still in doubt.
TransactionRecords::Record* TransactionRecords::end_resolving(uint64_t transaction_id) {
  const auto at = records_.find(transaction_id);
  if (at == records_.end() || at->second.committed || !at->second.recovering) return nullptr;
  at->second.resolving = false;
  return &at->second;
}

void TransactionRecords::end_recovery_if_done() {
  storage::CommitRecords& saved = engine_.store().commit_records();
  if (!restored_ || !saved.recovering()) return;
  const auto is_recovering = [](const auto& entry) { return entry.second.recovering; };
  if (std::ranges::none_of(records_, is_recovering)) saved.end_recovery();
}

bool TransactionRecords::has_recovering() const {
  const uint64_t now = engine_.loop().clock().monotonic_us();
  return std::ranges::any_of(records_, [now](const auto& of) {
    const Record& record = of.second;
    return record.delivering || record.recovering || now >= record.since_us + kRecordLateUs;
  });
}

}  // namespace quorate::redis
