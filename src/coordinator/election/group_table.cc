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
  QUORATE_ASSERT(parts_.view != nullptr);
  const ClusterView& view = *parts_.view;
  if (before == nullptr || before->has_elections() != view.has_elections() ||
      before->groups().digest() != view.groups().digest() ||
      before->closing_groups() != view.closing_groups()) {
    for (auto& [id, state] : parts_.store().groups()) open(state);
    std::ranges::fill(current_, nullptr);
    for (Group* const group : open_all(view.groups()))
      group->parts().slots().for_each([&](uint16_t slot) { current_[slot] = group; });
    previous_.clear();
    if (view.closing_groups() != nullptr) previous_ = open_all(*view.closing_groups());
  }
  for (const auto& [id, group] : groups_) {
    Phase phase = std::ranges::contains(previous_, group.get()) ? Phase::closing : Phase::closed;
    if (current_[group->parts().first_slot] == group.get()) phase = Phase::current;
    group->follow_view(phase);
  }
  index();
  forget_needless_losses();
}

// Clears the mark that a slot may have lost writes (storage::Memory) if no election will restore
// them: this replica no longer holds the slot, or may_discard_writes() is false.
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

std::vector<Group*> GroupTable::open_all(const cluster::SlotGroups& groups) {
  if (!parts_.view->has_elections()) return {};
  const storage::StoreShape& shape = parts_.repair.store.shape();
  std::vector<Group*> opened;
  for (const cluster::SlotGroups::Group& group : groups.all()) {
    std::vector<object::NodeId> voters = parts_.voters_of(group.id);
    if (!std::ranges::contains(voters, parts_.view->self_id())) continue;
    const object::SlotSet slots = groups.slots(group.id, shape.shard, shape.shards);
    if (!slots.empty())
      opened.push_back(&open(parts_.store().open({group.id, slots, std::move(voters)})));
  }
  return opened;
}

void GroupTable::index() {
  live_.clear();
  for (const auto& [id, group] : groups_) {
    if (group->parts().phase != Phase::closed || group->parts().state.is_stored())
      live_.push_back(group.get());
  }
  working_.clear();
  std::ranges::copy_if(live_, std::back_inserter(working_), &Group::has_work);
  std::ranges::fill(owner_, nullptr);
  for (Group* const group : live_) {
    const auto own = [&](uint16_t slot) { owner_[slot] = group; };
    if (group->hard_state().is_active) {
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

// Deletes the state of a group that a ring change has replaced, once this replica has promised a
// ballot in each of its groups that took over the slots. A slot that has moved away is dropped if
// it has uncommitted changes here and all of them needed a majority. That is safe, because its new
// replicas have every committed change.
void GroupTable::sweep(Group& group) {
  const ClusterView& view = *parts_.view;
  if (!view.has_elections() && !view.alone()) return;
  bool has_heir = false;
  object::SlotSet foreign;
  group.parts().slots().for_each([&](uint16_t slot) {
    if (current_[slot] == nullptr) return foreign.add(slot);
    has_heir = has_heir || !current_[slot]->hard_state().is_active;
  });
  if (has_heir) return;
  if (group.hard_state().is_active) group.retire();
  foreign.keep(group.tail().keys().slots);
  foreign.remove(group.tail().keys().loose_slots);
  foreign.for_each([this](uint16_t slot) { parts_.repair.store.flusher().drop_slot(slot); });
  erase_records(group.tail().keys().outcomes);
  group.tail().remove(object::SlotSet::all());
  group.parts().state.forget();
  parts_.history().forget(group.parts().id());
}

void GroupTable::erase_foreign_records() {
  const ClusterView& view = *parts_.view;
  if (view.self() == ClusterView::kNobody) return;  // A removed member keeps its data.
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

void GroupTable::erase_records(const std::set<storage::RecordId>& ids) {
  std::string erased;
  for (const storage::RecordId& id : ids) storage::IntentTable::add_update(id, {}, erased);
  parts_.store().update_intents(erased);
}

// ---- succession

bool GroupTable::is_closing(const object::SlotSet& slots) const {
  return std::ranges::any_of(previous_, [&](const Group* group) {
    return group->parts().phase == Phase::closing && group->parts().slots().overlaps(slots);
  });
}

Vote GroupTable::vote_for(const object::SlotSet& slots, uint64_t id,
                          const object::NodeId& candidate, const VoteRequest& request) const {
  Vote vote;
  if (const Group* const own = find(id); own != nullptr && own->hard_state().is_active) {
    vote.hard_state = own->hard_state();
    vote.has_tail = !own->tail().empty();
    if (parts_.may_discard_writes()) vote.history = own->parts().history();
    if (parts_.view->data_format() >= cluster::kConfigurationFormat) {
      std::ranges::set_intersection(parts_.history().unlisted(), own->parts().voters(),
                                    std::back_inserter(vote.unlisted));
    }
  } else {
    vote.hard_state.promised = promised_in(slots);
    vote.hard_state.torn = true;
    vote.history.rollback = inherited_rollback(slots);
    for (const Group* const group : sharing(slots)) {
      vote.has_tail = vote.has_tail || !group->tail().encoded(slots).empty();
    }
  }
  const Ballot& promised = vote.hard_state.promised;
  const auto binds_replica = [&](const auto& entry) {
    const Group& group = *entry.second;
    return group.lease().binds(candidate, parts_.now_us()) && group.parts().slots().overlaps(slots);
  };
  const bool may_have_leased = (promised != Ballot() && parts_.now_us() < parts_.leases_end_us) ||
                               std::ranges::any_of(groups_, binds_replica);
  const bool is_higher = request.ballot > promised && request.ballot.node == candidate;
  vote.is_granted = (request.ballot == Ballot() || is_higher) &&
                    parts_.repair.store.write_refusal().empty() && !may_have_leased;
  vote.memory = parts_.history().memory_of(slots);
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

Ballot GroupTable::promised_in(const object::SlotSet& slots) const {
  Ballot highest;
  for (const Group* const group : sharing(slots))
    highest = std::max(highest, group->hard_state().promised);
  return highest;
}

storage::Rollback GroupTable::inherited_rollback(const object::SlotSet& slots) const {
  storage::Rollback inherited;
  for (const Group* const group : sharing(slots)) inherited.add(group->parts().history().rollback);
  return inherited;
}

void GroupTable::activate(uint64_t id) {
  Group& heir = *groups_.at(id);
  QUORATE_ASSERT(!heir.hard_state().is_active);
  const object::SlotSet& slots = heir.parts().slots();
  storage::HardState hard_state;
  hard_state.promised = promised_in(slots);
  hard_state.torn = true;  // Elections must discard the keys taken over from old groups.
  hard_state.is_active = true;
  parts_.history().save(id, {.rollback = inherited_rollback(slots)});
  std::string tail;
  for (Group* const group : sharing(slots)) {
    if (group->hard_state().is_active) group->retire();
    tail += group->tail().encoded(slots);
    group->tail().remove(slots);
  }
  heir.parts().state.save(hard_state);
  heir.parts().state.set_tail(std::move(tail));
  index();
}

void GroupTable::note_incomplete(const object::SlotSet& slots) const {
  for (const Group* const group : sharing(slots)) {
    storage::HardState next = group->hard_state();
    next.complete = {};
    group->parts().state.save(next);
  }
}

}  // namespace quorate::coordinator
