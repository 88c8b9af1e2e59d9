#include "quorate/coordinator/replication/hinted_handoff.h"

namespace quorate::coordinator {

using cluster::ClusterView;

std::vector<uint64_t> count_hints(const storage::ShardStore& store, const ClusterView& view) {
  std::vector<uint64_t> hints(view.members().size());
  if (!view.conflict_policies().any_sloppy()) return hints;
  for (const uint16_t slot : object::slots_of_shard(store.shape().shard, store.shape().shards)) {
    const uint64_t keys = view.holds(slot, view.self()) ? 0 : store.core().count_keys(slot);
    if (keys == 0) continue;
    for (const ClusterView::Place place : view.replicas(slot)) hints[place] += keys;
  }
  return hints;
}

void offer_hints(const storage::ShardStore& store, Replicator& replicator, const ClusterView& view,
                 const ClusterView* before) {
  std::vector<uint64_t> hints;
  for (const ClusterView::Node& node : view.members()) {
    const bool was_healthy = before != nullptr && before->is_healthy(node.id);
    if (!node.healthy() || was_healthy || node.id == view.self_id()) continue;
    if (hints.empty()) hints = count_hints(store, view);
    if (hints[view.find(node.id)] != 0) replicator.offer(node.id);
  }
}

}  // namespace quorate::coordinator
