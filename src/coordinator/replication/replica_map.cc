#include "quorate/coordinator/replication/replica_map.h"

#include <algorithm>
#include <functional>
#include <iterator>
#include <map>
#include <span>
#include <utility>

namespace quorate::coordinator {
namespace {

using cluster::ClusterView;
using Peer = ReplicaMap::Peer;
class MapMaker {
 public:
  explicit MapMaker(const ClusterView& view) : view_(view), peer_of_(view.members().size(), kNew) {}

  std::shared_ptr<ReplicaMap> make() {
    map_->group_of_slot.assign(object::kSlots, ReplicaMap::kNoGroup);
    for (const ClusterView::Range range : view_.ranges()) {
      const uint16_t slot = range.front();
      if (!view_.stand_ins(slot).empty())
        std::ranges::for_each(range, std::bind_front(&MapMaker::add_stand_ins, this));
      if (!view_.holds(slot, view_.self())) continue;
      const std::vector<Peer> replicas = others_of(view_.preference_list(slot));
      const auto other = view_.other_list(slot);
      // During a change of the ring, the slot's previous replicas stay registered as peers, because
      // writes in flight need their acknowledgements.
      const bool was_replica = std::ranges::contains(other, view_.self());
      if (was_replica) others_of(other);
      std::fill_n(&map_->group_of_slot[slot], range.size(), number_of(replicas));
    }
    return map_;
  }

 private:
  static constexpr Peer kNew = UINT32_MAX, kSelf = UINT32_MAX - 1;

  // Makes the group for the slot's keys with a sloppy quorum. Besides the stand-ins it has the
  // regular replicas, so that they get changes as soon as they are healthy.
  void add_stand_ins(uint16_t slot) {
    const auto stand_ins = view_.stand_ins(slot);
    if (stand_ins.front() != view_.self()) return;
    auto& groups = map_->sloppy_group_of_slot;
    if (groups.empty()) groups.assign(object::kSlots, ReplicaMap::kNoGroup);
    std::vector<ClusterView::Place> all(stand_ins.begin(), stand_ins.end());
    std::ranges::copy_if(view_.preference_list(slot), std::back_inserter(all),
                         [&](auto place) { return !std::ranges::contains(stand_ins, place); });
    groups[slot] = number_of(others_of(all));
  }

  uint16_t number_of(const std::vector<Peer>& replicas) {
    const auto [at, fresh] =
        known_.try_emplace(replicas, static_cast<uint16_t>(map_->groups.size()));
    if (fresh) map_->groups.push_back(group_of(replicas));
    return at->second;
  }

  std::vector<Peer> others_of(std::span<const ClusterView::Place> list) {
    std::vector<Peer> others;
    for (const auto place : list) {
      if (place == view_.self()) others.push_back(kSelf);
      if (place == view_.self()) continue;
      if (peer_of_[place] == kNew) {
        peer_of_[place] = static_cast<Peer>(map_->peers.size());
        map_->peers.push_back(view_.member(place).id);
        map_->down.push_back(!view_.member(place).healthy());
      }
      others.push_back(peer_of_[place]);
    }
    std::ranges::sort(others);
    return others;
  }

  // Computes the write quorum of a preference list. It needs W - 1 other copies, or W if the list
  // does not contain this node.
  ReplicaMap::Group group_of(std::vector<Peer> others) const {
    const bool own = std::erase(others, kSelf) != 0;
    const unsigned needed = view_.quorum().write - (own ? 1 : 0);
    const auto all = static_cast<unsigned>(others.size());
    return {{{others.begin(), others.end()}, std::min(needed, all)}, own};
  }

  const ClusterView& view_;
  std::vector<Peer> peer_of_;
  std::map<std::vector<Peer>, uint16_t> known_;
  std::shared_ptr<ReplicaMap> map_ = std::make_shared<ReplicaMap>();
};

}  // namespace

std::shared_ptr<const ReplicaMap> ReplicaMap::of(std::shared_ptr<const ClusterView> view) {
  const std::shared_ptr<ReplicaMap> map = MapMaker(*view).make();
  if (!map->sloppy_group_of_slot.empty()) map->view = std::move(view);
  return map;
}

uint16_t ReplicaMap::group_of_sloppy(const object::Change& change) const {
  const uint16_t group = sloppy_group_of_slot[change.slot];
  const bool sloppy = group != kNoGroup && !object::is_flush(change.kind) &&
                      view->conflict_policies().sloppy(change.key);
  return sloppy ? group : group_of_slot[change.slot];
}

}  // namespace quorate::coordinator
