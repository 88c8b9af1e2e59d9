#include "quorate/dispatch/transactions/transaction_records.h"

#include <algorithm>
#include <spdlog/spdlog.h>
#include <string>
#include <utility>

#include "quorate/cluster/node_id.h"
#include "quorate/dispatch/engine/shard_engine.h"
#include "quorate/dispatch/transactions/change_delivery.h"
#include "quorate/dispatch/transactions/transaction_participant.h"
#include "quorate/object/codec.h"
#include "quorate/storage/store/commit_records.h"

namespace quorate::redis {
namespace {

constexpr uint64_t kRecordLookUs = 500'000;
constexpr uint64_t kRecordLateUs = 3'000'000;
// Once its changes were applied here. Slots change hands then, as when the conductor has started
// again unnoticed, and until the operation is finished this node alone may know all of it.
constexpr uint64_t kAppliedLateUs = 100'000;
constexpr uint64_t kRecordAnswerUs = 1'000'000;

// Asks one node after the other until enough have the record.
class Recording : public std::enable_shared_from_this<Recording> {
 public:
  using Recorded = TransactionRecords::Recorded;

  Recording(ShardEngine& home, std::string question, std::vector<object::NodeId> nodes,
            Recorded recorded)
      : home_(home),
        question_(std::move(question)),
        nodes_(std::move(nodes)),
        recorded_(std::move(recorded)) {}

  void start(size_t needed) {
    needed_ = needed;
    for (size_t i = 0; i < needed && next_ < nodes_.size(); ++i) ask_next();
    end_if_enough();
  }

 private:
  void ask_next() {
    const object::NodeId node = nodes_[next_++];
    ++asked_;
    home_.shard_cluster()->calls().call(
        node, cluster::PeerService::transaction_record, question_,
        cluster::CallTimeout::while_healthy(kRecordAnswerUs),
        [self = shared_from_this(), node](cluster::PeerCalls::Response answer) {
          --self->asked_;
          if (answer) self->have_.push_back(node);
          if (!answer && self->next_ < self->nodes_.size()) self->ask_next();
          self->end_if_enough();
        });
  }
  void end_if_enough() {
    if (!recorded_ || (have_.size() < needed_ && asked_ > 0)) return;
    std::exchange(recorded_, nullptr)(have_);
  }

  ShardEngine& home_;
  const std::string question_;
  const std::vector<object::NodeId> nodes_;
  Recorded recorded_;
  size_t needed_ = 0, next_ = 0, asked_ = 0;
  std::vector<object::NodeId> have_;
};

std::string record_request(uint8_t kind, uint64_t operation) {
  std::string request;
  object::ByteWriter out(request);
  out.byte(kind);
  out.fixed64(operation);
  return request;
}

}  // namespace

// ---- at the transaction coordinator

// The own record is journaled last. Were it first, a crash could leave the only record on a node
// that is down, while the others release the keys and go on without the transaction.
void TransactionRecords::record(uint64_t operation, const TransactionChanges& changes,
                                std::vector<object::NodeId> first, Recorded recorded) {
  std::string request = record_request(keep, operation);
  object::ByteWriter out(request);
  coordinator::encode_changes(changes, out);
  const cluster::ClusterView& view = *engine_.shard_cluster()->view();
  keep_record(operation, view.self_id(), changes);
  for (const auto& member : view.members()) {
    const bool known = std::ranges::find(first, member.id) != first.end();
    if (!known && member.healthy() && member.id != view.self_id()) first.push_back(member.id);
  }
  auto copied = [this, operation, recorded = std::move(recorded)](auto nodes) mutable {
    commit(operation);
    when_journaled([recorded = std::move(recorded), nodes = std::move(nodes)]() mutable {
      recorded(std::move(nodes));
    });
  };
  std::make_shared<Recording>(engine_, std::move(request), std::move(first), std::move(copied))
      ->start(view.quorum().write - 1);
}

void TransactionRecords::forget(uint64_t operation, const std::vector<object::NodeId>& recorded) {
  erase(operation);
  const std::string request = record_request(forgotten, operation);
  for (const object::NodeId& node : recorded) {
    engine_.shard_cluster()->calls().call(node, cluster::PeerService::transaction_record, request,
                                          kRecordAnswerUs, [](const auto&) {});
  }
}

// ---- at a node that keeps a copy

void TransactionRecords::serve(cluster::PeerCalls& calls) {
  calls.serve(cluster::PeerService::transaction_record,
              [this](const object::NodeId& from, std::string_view request,
                     cluster::PeerCalls::Reply reply) {
                if (!take(from, request)) return;
                if (request.front() != keep) return reply({});
                when_journaled([reply] { reply({}); });
              });
}

bool TransactionRecords::take(const object::NodeId& from, std::string_view request) {
  object::ByteReader in(request);
  const uint8_t kind = in.byte();
  const uint64_t operation = in.fixed64();
  if (in.finished()) {
    if (kind == forgotten) erase(operation);
    return kind == forgotten || kind == probe;
  }
  TransactionChanges changes = coordinator::decode_changes(in);
  if (kind != keep || !in.finished()) return false;
  Record& record = keep_record(operation, from, std::move(changes));
  // A transaction coordinator with a full disk cannot journal the deciding record.
  record.committed = !engine_.shard_cluster()->seems_healthy(from);
  journal(operation, record);
  return true;
}

// ---- records

TransactionRecords::Record& TransactionRecords::keep_record(uint64_t operation,
                                                            const object::NodeId& from,
                                                            TransactionChanges changes) {
  Record& record = records_[operation];
  record = {from, engine_.loop().clock().monotonic_us(), std::move(changes)};
  look_later();
  return record;
}

void TransactionRecords::journal(uint64_t operation, const Record& record) {
  std::string body;
  object::ByteWriter out(body);
  cluster::write_node_id(out, record.from);
  coordinator::encode_changes(record.changes, out);
  engine_.store().commit_records().put(operation, {record.committed, std::move(body)});
}

void TransactionRecords::commit(uint64_t operation) {
  const auto at = records_.find(operation);
  if (at == records_.end() || std::exchange(at->second.committed, true)) return;
  journal(operation, at->second);
}

// The task may change keys, so it runs in a turn of its own and not at the end of this one.
void TransactionRecords::when_journaled(runtime::Task task) {
  if (!engine_.store().write_refusal().empty()) return engine_.loop().post(std::move(task));
  engine_.coordinator().after_journal(
      [&loop = engine_.loop(), task = std::move(task)]() mutable { loop.post(std::move(task)); });
}

void TransactionRecords::erase(uint64_t operation) {
  records_.erase(operation);
  engine_.store().commit_records().erase(operation);
  end_recovery_if_done();
}

// ---- taking over

void TransactionRecords::look_later() {
  if (records_.empty() || timer_ != nullptr) return;
  timer_ = engine_.loop().start_timer(kRecordLookUs, 0, [this] {
    const auto timer = std::move(timer_);
    look();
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
    cluster.replicator().apply(view.self_id(), of.batch, one_applied);
  }
  one_applied();
}

void TransactionRecords::apply_here() {
  for (auto& [operation, record] : records_) {
    if (record.recovering || std::exchange(record.applied, true)) continue;
    engine_.run_after(kAppliedLateUs, [this] { look(); });
    commit(operation);
    apply(record, [] {});
  }
}

void TransactionRecords::look() {
  restore();
  const uint64_t now = engine_.loop().clock().monotonic_us();
  std::vector<uint64_t> late, in_doubt;
  for (const auto& [operation, record] : records_) {
    if (record.delivering) continue;
    const uint64_t timeout_us = record.applied ? kAppliedLateUs : kRecordLateUs;
    const bool is_late =
        !engine_.shard_cluster()->seems_there(record.from) || now >= record.since_us + timeout_us;
    if (is_late || (record.recovering && record.committed)) {
      late.push_back(operation);
    } else if (record.recovering && !record.probing) {
      in_doubt.push_back(operation);
    }
  }
  if (!late.empty()) {
    spdlog::info("This node completes {} transactions whose coordinator has not", late.size());
  }
  for (const uint64_t operation : late) take_over(operation);
  for (const uint64_t operation : in_doubt) probe_coordinator(operation);
  look_later();
}

void TransactionRecords::take_over(uint64_t operation) {
  commit(operation);
  Record& record = records_[operation];
  record.delivering = true;
  when_journaled([this, operation, changes = record.changes]() mutable {
    ChangeDelivery::start(engine_, operation, ChangeDelivery::loads_of(engine_, std::move(changes)),
                          ChangeDelivery::Then::ends,
                          [this, operation](bool uncertain) { delivered(operation, uncertain); });
  });
  if (!record.recovering || std::exchange(record.applied, true)) return;
  apply(record, [this, operation] {
    if (const auto at = records_.find(operation); at != records_.end()) {
      at->second.recovering = false;
    }
    end_recovery_if_done();
  });
}

// Until then a slot's next coordinator finds the changes here.
void TransactionRecords::delivered(uint64_t operation, bool uncertain) {
  const auto at = records_.find(operation);
  if (at == records_.end()) return;
  if (!uncertain) return erase(operation);
  at->second.delivering = false;
  look_later();
}

// ---- recovery

void TransactionRecords::restore() {
  storage::CommitRecords& saved = engine_.store().commit_records();
  if (!saved.recovering() || std::exchange(restored_, true)) return;
  for (const auto& [operation, record] : storage::CommitRecordMap(saved.all())) {
    if (has(operation)) continue;
    object::ByteReader in(record.body);
    const object::NodeId from = cluster::read_node_id(in);
    TransactionChanges changes = coordinator::decode_changes(in);
    if (!in.finished()) {
      spdlog::error("The commit record of a transaction is malformed, and is dropped");
      saved.erase(operation);
      continue;
    }
    Record& restored = keep_record(operation, from, std::move(changes));
    restored.committed = record.committed;
    restored.recovering = true;
  }
  end_recovery_if_done();
}

// A transaction coordinator that responds completes the transaction itself if it has committed it.
// If it has not, other commands may have used the keys since, and the copy must not be applied.
void TransactionRecords::probe_coordinator(uint64_t operation) {
  Record& record = records_[operation];
  record.probing = true;
  engine_.shard_cluster()->calls().call(
      record.from, cluster::PeerService::transaction_record, record_request(probe, operation),
      cluster::CallTimeout::while_healthy(kRecordAnswerUs),
      [this, operation](const cluster::PeerCalls::Response& response) {
        const auto at = records_.find(operation);
        if (at == records_.end() || at->second.committed || !at->second.recovering) return;
        at->second.probing = false;
        if (response) erase(operation);
      });
}

void TransactionRecords::end_recovery_if_done() {
  storage::CommitRecords& saved = engine_.store().commit_records();
  if (!restored_ || !saved.recovering()) return;
  const auto is_recovering = [](const auto& entry) { return entry.second.recovering; };
  if (std::ranges::none_of(records_, is_recovering)) saved.end_recovery();
}

}  // namespace quorate::redis
