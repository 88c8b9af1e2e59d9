#include "quorate/coordinator/replication/catch_up.h"

#include <algorithm>
#include <utility>

#include "quorate/runtime/assert.h"
#include "quorate/runtime/log.h"

namespace quorate::coordinator {
namespace {

using cluster::ClusterView;
using object::NodeId;

// Whether this node is joining. It then gets its slots from SlotTransfer, and needs no catch-up.
bool joins(const ClusterView& view) {
  return view.self() != ClusterView::kNobody &&
         view.member(view.self()).status == cluster::MemberStatus::joining;
}

}  // namespace

CatchUp::CatchUp(Parts parts, unsigned shard, unsigned shards)
    : loop_(parts.loop), puller_(parts.puller), shard_(shard), shards_(shards) {
  parts.calls.serve<Request>([this](const NodeId& from, Request request, auto reply) {
    reply(request.has_round ? handle_round(from, request.round) : State::reachable);
  });
}

// ---- the first rounds after a start

void CatchUp::set_view(std::shared_ptr<const ClusterView> view) {
  view_ = std::move(view);
  start_first_rounds();
  update_behind();
}

void CatchUp::start_first_rounds() {
  if (joins(*view_)) return;
  for (const ClusterView::Node& node : view_->members()) {
    if (!node.healthy() || view_->find(node.id) == view_->self()) continue;
    RoundRef& round = first_[node.id];
    if (round != nullptr && (round->missing != 0 || round->failed == 0)) continue;
    round = std::make_shared<Round>(Round{node.id});
    start(round);
    if (round->slots == 0) first_.erase(node.id);
  }
}

void CatchUp::update_behind() {
  behind_ = std::ranges::any_of(view_->members(), [this](const ClusterView::Node& node) {
    const bool counts = node.healthy() && node.status != cluster::MemberStatus::joining;
    return counts && first_.contains(node.id) && !has_met(node.id);
  });
}

bool CatchUp::has_met(const NodeId& node) const {
  const auto at = first_.find(node);
  return at != first_.end() && at->second->missing == 0 && at->second->failed == 0;
}

// ---- rounds that other nodes request

CatchUp::State CatchUp::handle_round(const NodeId& from, uint64_t number) {
  if (view_ == nullptr || view_->find(from) == ClusterView::kNobody) return State::working;
  if (joins(*view_)) return State::working;
  RoundRef& round = requested_[from];
  if (round != nullptr && round->number == number) {
    if (round->missing != 0) return State::working;
    if (round->failed == 0) return State::done;
  }
  // Pulls of an earlier round may still be running. They do not count for the new one.
  round = std::make_shared<Round>(Round{from, number});
  start(round);
  return State::working;
}

// ---- pulling

void CatchUp::start(const RoundRef& round) {
  object::SlotSet shared = view_->slots_of(view_->self());
  // With sloppy quorums, the other node may have hints for any slot.
  if (!view_->conflict_policies().any_sloppy())
    shared.keep(view_->slots_of(view_->find(round->from)));
  std::vector<uint16_t> slots;
  shared.for_each_of_shard(shard_, shards_, [&](uint16_t slot) { slots.push_back(slot); });
  round->slots = round->missing = slots.size();
  if (!slots.empty()) progress_.expect(slots.size());
  for (const uint16_t slot : slots) {
    puller_.pull(slot, round->from,
                 [this, round](const runtime::Status& status) { pulled(round, status); });
  }
}

void CatchUp::pulled(const RoundRef& round, const runtime::Status& status) {
  const auto name = [&] { return object::node_id_text(round->from).substr(0, 12); };
  if (!status && round->failed++ == 0) {
    spdlog::warn("A slot cannot be pulled from node {}: {}", name(), status.error().message);
  }
  progress_.advance(1);
  QUORATE_ASSERT(round->missing > 0);
  if (--round->missing != 0) return;
  update_behind();
  const auto level = round->failed == 0 ? spdlog::level::debug : spdlog::level::warn;
  spdlog::log(level, "Compared {} slots with node {}: {} could not be pulled", round->slots, name(),
              round->failed);
  if (round->number != 0 || round->failed == 0) return;
  loop_.start_once(retry_, kRetryUs, [this] { start_first_rounds(); });
}

}  // namespace quorate::coordinator
