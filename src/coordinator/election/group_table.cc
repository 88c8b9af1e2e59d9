#include "coordinator/election/group_table.h"

#include <algorithm>
#include <iterator>
#include <string>
#include <utility>

#include "quorate/runtime/assert.h"

#include "coordinator/election/group.h"

namespace quorate::coordinator {

using cluster::ClusterView;

GroupTable::GroupTable(ShardElectionParts& parts)
    : parts_(parts), current_(object::kSlots), owner_(object::kSlots) {}

GroupTable::~GroupTable() = default;

Group* GroupTable::find(uint64_t id) const {
  const auto at = by_id_.find(id);
  return at == by_id_.end() ? nullptr : at->second;
}

Group& GroupTable::open(storage::ElectionState& state) {
  std::unique_ptr<Group>& group = groups_[state.group().id];
  if (group == nullptr) group = std::make_unique<Group>(parts_, state);
  by_id_[state.group().id] = group.get();
  return *group;
}

std::vector<Group*> GroupTable::sharing(const object::SlotSet& slots) const {
  std::vector<Group*> groups;
  std::ranges::copy_if(live_, std::back_inserter(groups), [&](const Group* group) {
    return group->parts().state.is_stored() && group->parts().slots().overlaps(slots);
  });
  return groups;
}

bool GroupTable::has_frozen_tail(const object::SlotSet& slots) const {
  return std::ranges::any_of(live_, [&](const Group* group) {
    const Tail& tail = group->tail();
    return tail.is_frozen() && !tail.empty() && group->parts().slots().overlaps(slots);
  });
}

// ---- views

void GroupTable::follow_view(const ClusterView* before) {
  const ClusterView& view = *parts_.view;
  if (before == nullptr || before->has_elections() != view.has_elections() ||
      before->groups().digest() != view.groups().digest()) {
    for (auto& [id, state] : parts_.store().groups()) open(state);
    open_current_groups();
  }
  for (const auto& [id, group] : groups_) {
    group->follow_view(current_[group->parts().slots().first()] == group.get());
  }
  index();
  forget_needless_losses();
}

// No term will end the recovery of a slot that this replica neither holds nor has a group for.
void GroupTable::forget_needless_losses() {
  const ClusterView& view = *parts_.view;
  object::SlotSet needless;
  parts_.history().forgetful().for_each([&](uint16_t slot) {
    if (!parts_.may_discard_writes() || (current_[slot] == nullptr && owner_[slot] == nullptr &&
                                         !(view.handing_over() && view.holds(slot, view.self())))) {
      needless.add(slot);
    }
  });
  parts_.history().set_memory(needless, storage::Memory::intact);
}

void GroupTable::open_current_groups() {
  const ClusterView& view = *parts_.view;
  const storage::StoreShape& shape = parts_.repair.store.shape();
  std::ranges::fill(current_, nullptr);
  if (!view.has_elections()) return;
  for (const cluster::SlotGroups::Group& of_view : view.groups().all()) {
    const auto replicas = view.preference_list(of_view.first_slot);
    if (!std::ranges::contains(replicas, view.self())) continue;
    storage::GroupDefinition definition{
        of_view.id, view.groups().slots(of_view.id, shape.shard, shape.shards), {}};
    if (definition.slots.empty()) continue;
    for (const ClusterView::Place place : replicas) {
      definition.voters.push_back(view.member(place).id);
    }
    std::ranges::sort(definition.voters);
    Group& group = open(parts_.store().open(std::move(definition)));
    group.parts().slots().for_each([&](uint16_t slot) { current_[slot] = &group; });
  }
}

void GroupTable::index() {
  live_.clear();
  for (const auto& [id, group] : groups_) {
    if (group->is_current() || group->parts().state.is_stored()) live_.push_back(group.get());
  }
  working_.clear();
  std::ranges::copy_if(live_, std::back_inserter(working_), &Group::has_work);
  std::ranges::fill(owner_, nullptr);
  for (Group* const group : live_) {
    const auto own = [&](uint16_t slot) { owner_[slot] = group; };
    if (group->standing().is_active) {
      group->parts().slots().for_each(own);
    } else {
      group->tail().keys().slots.for_each(own);
    }
  }
}

void GroupTable::tick() {
  bool has_swept = false;
  for (Group* const group : live_) {
    group->tick();
    if (group->is_current() || parts_.view->handing_over()) continue;
    sweep(*group);
    has_swept = has_swept || !group->parts().state.is_stored();
  }
  if (has_swept) {
    index();
    forget_needless_losses();
  }
  working_.clear();
  std::ranges::copy_if(live_, std::back_inserter(working_), &Group::has_work);
  if (!parts_.view->handing_over()) erase_foreign_records();
}

// The handover has ended, so other nodes have every committed change of the slots that this one no
// longer holds.
void GroupTable::sweep(Group& group) {
  const ClusterView& view = *parts_.view;
  if (!view.has_elections() && !view.alone()) return;
  bool has_heir = false;
  object::SlotSet foreign;
  group.parts().slots().for_each([&](uint16_t slot) {
    if (current_[slot] == nullptr) return foreign.add(slot);
    has_heir = has_heir || !current_[slot]->standing().is_active;
  });
  if (has_heir) return;
  if (group.standing().is_active) group.retire();
  foreign.keep(group.tail().keys().slots);
  foreign.remove(group.tail().keys().loose_slots);
  foreign.for_each([this](uint16_t slot) { parts_.repair.store.flusher().drop_slot(slot); });
  group.tail().remove(object::SlotSet::all());
  group.parts().state.forget();
  parts_.history().forget(group.parts().id());
}

void GroupTable::erase_foreign_records() {
  const ClusterView& view = *parts_.view;
  if (view.self() == ClusterView::kNobody) return;  // A forgotten node keeps its data.
  object::SlotSet foreign;
  for (const auto& [id, record] : parts_.store().intents().all()) {
    if (!view.holds(id.slot, view.self())) foreign.add(id.slot);
  }
  erase_records(foreign);
}

void GroupTable::erase_records(const object::SlotSet& slots) {
  std::string erased;
  for (const auto& [id, record] : parts_.store().intents().all()) {
    if (slots.contains(id.slot)) storage::IntentTable::add_update(id, {}, erased);
  }
  parts_.store().update_intents(erased);
}

// ---- succession

Vote GroupTable::vote_for(const object::SlotSet& slots, uint64_t id,
                          const object::NodeId& candidate, const VoteRequest& request) const {
  Vote vote;
  bool has_undrained_group = false;
  if (const Group* const own = find(id); own != nullptr && own->standing().is_active) {
    vote.standing = own->standing();
    vote.has_tail = !own->tail().empty();
    if (parts_.may_discard_writes()) vote.history = own->parts().history();
    if (parts_.view->data_format() >= cluster::kConfigurationFormat) {
      std::ranges::set_intersection(parts_.history().unlisted(), own->parts().voters(),
                                    std::back_inserter(vote.unlisted));
    }
  } else {
    vote.standing = inherited_standing(slots);
    vote.history.rollback = inherited_rollback(slots);
    for (const Group* const group : sharing(slots)) {
      has_undrained_group =
          has_undrained_group || (group->standing().is_active && !group->tail().empty());
      vote.has_tail = vote.has_tail || !group->tail().encoded(slots).empty();
    }
  }
  const Ballot& promised = vote.standing.promised;
  const auto binds_replica = [&](const auto& entry) {
    const Group& group = *entry.second;
    return group.lease().binds(candidate, parts_.now_us()) && group.parts().slots().overlaps(slots);
  };
  const bool may_have_leased = (promised != Ballot() && parts_.now_us() < parts_.leases_end_us) ||
                               std::ranges::any_of(groups_, binds_replica);
  const bool is_higher = request.ballot > promised && request.ballot.node == candidate;
  vote.is_granted = (request.ballot == Ballot() || is_higher) && !has_undrained_group &&
                    parts_.repair.store.write_refusal().empty() && !may_have_leased;
  vote.memory = parts_.history().memory_of(slots);
  vote.has_keys = parts_.host.has_keys();
  vote.has_caught_up = parts_.host.has_caught_up();
  return vote;
}

void GroupTable::add_records(const object::SlotSet& slots, Vote& vote) const {
  const auto is_in_tail = [this](const storage::RecordId& id) {
    return std::ranges::any_of(
        live_, [&](const Group* group) { return group->tail().keys().outcomes.contains(id); });
  };
  const storage::IntentTable& intents = parts_.store().intents();
  vote.records = intents.encoded(
      [&](const storage::RecordId& id) { return slots.contains(id.slot) && !is_in_tail(id); });
  vote.tail_records = intents.encoded(
      [&](const storage::RecordId& id) { return slots.contains(id.slot) && is_in_tail(id); });
}

storage::Standing GroupTable::inherited_standing(const object::SlotSet& slots) const {
  storage::Standing inherited;
  for (const Group* const group : sharing(slots)) {
    const storage::Standing& of = group->standing();
    inherited.promised = std::max(inherited.promised, of.promised);
    inherited.floor = std::max({inherited.floor, of.floor, of.installed.ballot, of.tail_term});
  }
  // In a handover this replica may have dropped a slot since it was complete.
  object::SlotSet incomplete = slots;
  for (const Group* const group : sharing(slots)) {
    if (group->standing().complete == inherited.floor) incomplete.remove(group->parts().slots());
  }
  if (incomplete.empty() && !parts_.view->handing_over()) inherited.complete = inherited.floor;
  inherited.tail_term = inherited.floor;
  inherited.torn = true;
  return inherited;
}

storage::Rollback GroupTable::inherited_rollback(const object::SlotSet& slots) const {
  storage::Rollback inherited;
  for (const Group* const group : sharing(slots)) inherited.add(group->parts().history().rollback);
  return inherited;
}

void GroupTable::activate(uint64_t id) {
  Group& heir = *groups_.at(id);
  QUORATE_ASSERT(!heir.standing().is_active);
  const object::SlotSet& slots = heir.parts().slots();
  storage::Standing standing = inherited_standing(slots);
  standing.is_active = true;
  parts_.history().save(id, {.rollback = inherited_rollback(slots)});
  std::string tail;
  for (Group* const group : sharing(slots)) {
    if (group->standing().is_active) group->retire();
    tail += group->tail().encoded(slots);
    group->tail().remove(slots);
  }
  heir.parts().state.save(standing);
  heir.parts().state.set_tail(std::move(tail));
  index();
}

void GroupTable::retire(const object::SlotSet& slots) {
  for (Group* const group : sharing(slots)) {
    if (group->standing().is_active) group->retire();
  }
  index();
}

void GroupTable::note_incomplete(const object::SlotSet& slots) const {
  for (const Group* const group : sharing(slots)) {
    storage::Standing next = group->standing();
    next.complete = {};
    group->parts().state.save(next);
  }
}

void GroupTable::retire_later(uint64_t id) {
  parts_.loop().post([this, &group = *groups_.at(id)] {
    if (group.standing().is_active && !group.is_current()) retire(group.parts().slots());
  });
}

}  // namespace quorate::coordinator
