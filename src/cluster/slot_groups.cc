#include "quorate/cluster/slot_groups.h"

#include <algorithm>
#include <boost/container/static_vector.hpp>
#include <map>

#include "quorate/runtime/mutants.h"

namespace quorate::cluster {
namespace {

// Group IDs are stored on disk, so this function must never change.
void mix_into(GroupId& id, uint64_t value) {
  constexpr uint64_t kMultiplier = 0x9e3779b97f4a7c15U;
  id = (id + value + 1) * kMultiplier;
  id ^= id >> 29;
}

}  // namespace

SlotGroups::SlotGroups(const Ring& ring, bool has_one_leader, uint64_t generation) {
  if (runtime::mutant(runtime::Mutant::generation_ignored)) generation = 0;
  using Replicas = boost::container::static_vector<Ring::Place, Ring::kReplicasMax>;
  std::map<Replicas, uint16_t> indexes;
  index_of_slot_.reserve(object::kSlots);
  for (uint16_t slot = 0; slot < object::kSlots; ++slot) {
    const auto list = ring.preference_list(slot);
    if (slot != 0 && std::ranges::equal(list, ring.preference_list(slot - 1))) {
      index_of_slot_.push_back(index_of_slot_.back());
      continue;
    }
    Replicas replicas(list.begin(), list.end());
    std::sort(replicas.begin() + (has_one_leader || list.empty() ? 0 : 1), replicas.end());
    const auto [at, is_new] = indexes.try_emplace(replicas, static_cast<uint16_t>(groups_.size()));
    if (is_new) {
      Group& group = groups_.emplace_back(Group{generation, slot});
      std::ranges::sort(replicas);
      for (const Ring::Place place : replicas) {
        for (const uint8_t byte : ring.members()[place].id) mix_into(group.id, byte);
      }
    }
    index_of_slot_.push_back(at->second);
  }
  for (uint16_t slot = 0; slot < object::kSlots; ++slot)
    mix_into(groups_[index_of_slot_[slot]].id, slot);
  for (const Group& group : groups_) mix_into(digest_, group.id);
}

const SlotGroups::Group* SlotGroups::find(GroupId id) const {
  const auto at = std::ranges::find(groups_, id, &Group::id);
  return at == groups_.end() ? nullptr : &*at;
}

object::SlotSet SlotGroups::slots(GroupId id, unsigned shard, unsigned shards) const {
  object::SlotSet slots;
  for (const uint16_t slot : object::slots_of_shard(shard, shards)) {
    if (of(slot).id == id) slots.add(slot);
  }
  return slots;
}

}  // namespace quorate::cluster
