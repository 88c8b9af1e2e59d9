#include "quorate/coordinator/replication/hinted_handoff.h"

namespace quorate::coordinator {

using cluster::ClusterView;

std::vector<uint64_t> HintedHandoff::count_hints(const ClusterView& view) const {
  std::vector<uint64_t> hints(view.members().size());
  if (!view.conflict_policies().any_sloppy()) return hints;
  for (unsigned number = store_.shape().shard; number < object::kSlots;
       number += store_.shape().shards) {
    const auto slot = static_cast<uint16_t>(number);
    const uint64_t keys = view.holds(slot, view.self()) ? 0 : store_.core().count_keys(slot);
    if (keys == 0) continue;
    for (const ClusterView::Place place : view.replicas(slot)) hints[place] += keys;
  }
  return hints;
}

void HintedHandoff::offer_hints(const ClusterView& view, const ClusterView* before) {
  std::vector<object::NodeId> recovered;
  for (const ClusterView::Node& node : view.members()) {
    const auto was = before == nullptr ? ClusterView::kNobody : before->find(node.id);
    const bool was_healthy = was != ClusterView::kNobody && before->member(was).healthy();
    if (node.healthy() && !was_healthy && node.id != view.self_id()) recovered.push_back(node.id);
  }
  if (recovered.empty()) return;
  const std::vector<uint64_t> hints = count_hints(view);
  for (const object::NodeId& node : recovered) {
    if (hints[view.find(node)] != 0) replicator_.offer(node);
  }
}

}  // namespace quorate::coordinator
