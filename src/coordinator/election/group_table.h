// GroupTable owns the groups in which a shard is or was a voter, and passes slots from old groups
// to their successors (docs/internals/elections.md, "Groups").
//
// Invariant: of the groups that share a slot, at most one is *active*, and only that one promises
// ballots and accepts uncommitted turns. A group becomes active with its first promise, for which
// its predecessors must be closed. It takes over their ballots, and what is left of their tails.
//
// A Group is never destroyed before the table, so that callbacks may refer to it. Thread: the
// shard's.
#pragma once

#include <boost/unordered/unordered_flat_map.hpp>
#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <vector>

#include "coordinator/election/election_messages.h"
#include "coordinator/election/election_parts.h"

namespace quorate::coordinator {

class Group;

class GroupTable {
 public:
  // REQUIRES: the parts outlive it.
  explicit GroupTable(ShardElectionParts& parts);
  ~GroupTable();
  GroupTable(const GroupTable&) = delete;
  GroupTable& operator=(const GroupTable&) = delete;

  // REQUIRES: recovery has ended, and the parts have the new view. `before` may be null.
  void follow_view(const cluster::ClusterView* before);
  // Also removes the state that no group needs any more.
  void tick();

  // These return null if there is no such group.
  Group* find(uint64_t id) const;
  // The group of the view that has the slot, if this node is one of its voters.
  Group* current(uint16_t slot) const { return current_[slot]; }
  // The group whose tail may name keys of the slot.
  Group* owner(uint16_t slot) const { return owner_[slot]; }
  // The groups that are current or closing, or that have state on disk.
  const std::vector<Group*>& live() const { return live_; }
  // Those of them that Group::has_work() for, or had at the last tick.
  const std::vector<Group*>& working() const { return working_; }
  // Visits all groups, also those that are forgotten.
  template <class Visit>
  void for_each(const Visit& visit) const {
    for (const auto& [id, group] : groups_) visit(*group);
  }
  bool has_frozen_tail(const object::SlotSet& slots) const;

  void note_unopened_turn(Group& group) { unopened_.push_back(&group); }
  std::vector<Group*>& unopened() { return unopened_; }

  // ---- succession
  // Whether this replica is a voter of a group with some of the slots that is not closed yet.
  bool is_closing(const object::SlotSet& slots) const;
  // Returns this replica's vote in the group with these slots and this ID. The caller still has to
  // check its view, and to promise.
  Vote vote_for(const object::SlotSet& slots, uint64_t id, const object::NodeId& candidate,
                const VoteRequest& request) const;
  // Adds the slots' records to the vote.
  void add_records(const object::SlotSet& slots, Vote& vote) const;
  void erase_records(const object::SlotSet& slots);
  void erase_records(const std::set<storage::RecordId>& ids);
  // Returns the highest ballot that this replica has promised in any group with some of the slots.
  Ballot promised_in(const object::SlotSet& slots) const;
  // REQUIRES: the group is not active.
  void activate(uint64_t id);
  // No group with one of these slots is complete or final any more.
  void note_incomplete(const object::SlotSet& slots) const;

 private:
  std::vector<Group*> sharing(const object::SlotSet& slots) const;
  storage::Rollback inherited_rollback(const object::SlotSet& slots) const;
  Group& open(storage::ElectionState& state);
  void forget_needless_losses();
  // Opens the groups in which this node is a voter.
  std::vector<Group*> open_all(const cluster::SlotGroups& groups);
  void index();
  void sweep(Group& group);
  void erase_foreign_records();

  ShardElectionParts& parts_;
  std::map<uint64_t, std::unique_ptr<Group>> groups_;
  boost::unordered_flat_map<uint64_t, Group*> by_id_;  // the same, for requests
  std::vector<Group*> live_, working_, unopened_;
  std::vector<Group*> previous_;         // those of ClusterView::closing_groups()
  std::vector<Group*> current_, owner_;  // by slot
};

}  // namespace quorate::coordinator
