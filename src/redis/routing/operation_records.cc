#include "redis/routing/operation_records.h"

#include <algorithm>
#include <spdlog/spdlog.h>
#include <string>
#include <utility>

#include "quorate/object/codec.h"
#include "quorate/redis/engine/shard_engine.h"

#include "redis/routing/change_delivery.h"
#include "redis/routing/held_parts.h"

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
  using Recorded = OperationRecords::Recorded;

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
        node, OperationRecords::kService, question_,
        cluster::Patience::while_healthy(kRecordAnswerUs),
        [self = shared_from_this(), node](cluster::PeerCalls::Answer answer) {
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

}  // namespace

void OperationRecords::record(uint64_t operation, const OperationChanges& changes,
                              std::vector<object::NodeId> first, Recorded recorded) {
  std::string question;
  object::ByteWriter out(question);
  out.byte(keep);
  out.fixed64(operation);
  coordinator::encode_changes(changes, out);
  const cluster::ClusterView& view = *engine_.shard_cluster()->view();
  keep_record(operation, view.self_id(), changes);
  for (const auto& member : view.members()) {
    const bool known = std::ranges::find(first, member.id) != first.end();
    if (!known && member.healthy() && member.id != view.self_id()) first.push_back(member.id);
  }
  const size_t others = engine_.shard_cluster()->view()->quorum().write - 1;
  std::make_shared<Recording>(engine_, std::move(question), std::move(first), std::move(recorded))
      ->start(others);
}

void OperationRecords::forget(uint64_t operation, const std::vector<object::NodeId>& recorded) {
  records_.erase(operation);
  std::string question;
  object::ByteWriter out(question);
  out.byte(forgotten);
  out.fixed64(operation);
  for (const object::NodeId& node : recorded) {
    engine_.shard_cluster()->calls().call(node, kService, question, kRecordAnswerUs,
                                          [](const auto&) {});
  }
}

void OperationRecords::serve(cluster::PeerCalls& calls) {
  calls.serve(kService, [this](const object::NodeId& from, std::string_view question,
                               cluster::PeerCalls::Reply reply) {
    if (take(from, question)) reply({});
  });
}

bool OperationRecords::take(const object::NodeId& from, std::string_view question) {
  object::ByteReader in(question);
  const uint8_t kind = in.byte();
  const uint64_t operation = in.fixed64();
  if (kind == forgotten && in.finished()) {
    records_.erase(operation);
    return true;
  }
  OperationChanges changes = coordinator::decode_changes(in);
  if (kind != keep || !in.finished()) return false;
  keep_record(operation, from, std::move(changes));
  return true;
}

void OperationRecords::keep_record(uint64_t operation, const object::NodeId& from,
                                   OperationChanges changes) {
  records_[operation] = {from, engine_.loop().clock().monotonic_us(), std::move(changes)};
  look_later();
}

void OperationRecords::look_later() {
  if (records_.empty() || timer_ != nullptr) return;
  timer_ = engine_.loop().start_timer(kRecordLookUs, 0, [this] {
    const auto timer = std::move(timer_);
    look();
  });
}

void OperationRecords::apply_here() {
  if (records_.empty()) return;
  coordinator::ShardCluster& cluster = *engine_.shard_cluster();
  const cluster::ClusterView& view = *cluster.view();
  for (auto& [operation, record] : records_) {
    if (std::exchange(record.applied, true)) continue;
    engine_.run_after(kAppliedLateUs, [this] { look(); });
    for (const coordinator::SlotChanges& of : record.changes) {
      if (!engine_.store().shape().owns(of.slot) || !view.holds(of.slot, view.self())) continue;
      cluster.replicator().apply(view.self_id(), of.batch, [](auto) {});
    }
  }
}

void OperationRecords::look() {
  const uint64_t now = engine_.loop().clock().monotonic_us();
  std::vector<uint64_t> late;
  for (const auto& [operation, record] : records_) {
    const bool well = engine_.shard_cluster()->seems_there(record.from);
    const uint64_t patience_us = record.applied ? kAppliedLateUs : kRecordLateUs;
    const bool is_late = !well || now >= record.since_us + patience_us;
    if (is_late && !record.delivering) late.push_back(operation);
  }
  for (const uint64_t operation : late) {
    spdlog::info("An operation is finished here: the node that conducted it does not answer");
    Record& record = records_[operation];
    record.delivering = true;
    ChangeDelivery::start(engine_, operation, ChangeDelivery::loads_of(engine_, record.changes),
                          ChangeDelivery::Then::ends,
                          [this, operation](bool uncertain) { delivered(operation, uncertain); });
  }
  look_later();
}

// Until then a slot's next coordinator finds the changes here.
void OperationRecords::delivered(uint64_t operation, bool uncertain) {
  const auto at = records_.find(operation);
  if (at == records_.end()) return;
  if (!uncertain) {
    records_.erase(at);
    return;
  }
  at->second.delivering = false;
  look_later();
}

}  // namespace quorate::redis
