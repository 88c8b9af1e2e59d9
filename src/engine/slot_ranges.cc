#include "quorate/engine/slot_ranges.h"

#include <algorithm>
#include <utility>

namespace quorate::redis {
namespace {

using cluster::ClusterView;
using cluster::Liveness;

// Returns the preference list, with responsive members first. A node that is cut off keeps the
// original order, so that it does not send all clients to itself.
Places members_of(const ClusterView& view, uint16_t slot, Listed listed) {
  const auto list = view.preference_list(slot);
  Places places(list.begin(), list.end());
  if (listed == Listed::scheduler && !list.empty()) {
    return {is_cut_off(view) ? list.front() : view.leader(slot)};
  }
  if (is_cut_off(view)) return places;
  const auto liveness = [&](ClusterView::Place place) { return view.member(place).liveness; };
  std::ranges::stable_sort(places, {}, liveness);
  if (listed == Listed::everyone) return places;
  const auto dead = std::ranges::find(places, Liveness::dead, liveness);
  if (dead != places.begin()) places.erase(dead, places.end());
  return places;
}

}  // namespace

bool sees_quorum(const ClusterView& view) {
  const size_t needed = std::max(view.quorum().read, view.quorum().write);
  return view.healthy_members() >= std::min(needed, view.members().size());
}

bool is_cut_off(const ClusterView& view) {
  const auto responding = std::ranges::count_if(view.members(), &ClusterView::Node::responds);
  return !sees_quorum(view) && 2 * static_cast<size_t>(responding) < view.members().size();
}

std::vector<SlotRange> slot_ranges(const ClusterView& view, Listed listed) {
  std::vector<SlotRange> ranges;
  for (unsigned number = 0; number < object::kSlots; ++number) {
    const auto slot = static_cast<uint16_t>(number);
    Places members = members_of(view, slot, listed);
    if (members.empty()) break;
    if (ranges.empty() || ranges.back().members != members) {
      ranges.push_back({slot, slot, std::move(members)});
    } else {
      ranges.back().last = slot;
    }
  }
  return ranges;
}

}  // namespace quorate::redis
