// GroupTable owns the groups in which a shard is or was a voter, and passes slots from old groups
// to their successors after a change of the ring (docs/internals/elections.md, "Groups").
//
// Invariant: of the groups that share a slot, at most one is *active*, and only that one promises
// ballots and accepts uncommitted turns. A group becomes active with its first promise, once the
// groups that it replaces have held their last election and so are *closed*. It takes over their
// ballots and their uncommitted keys.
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

  // Opens the new view's groups, and tells each group its Phase. `before` is the previous view, or
  // null. REQUIRES: recovery has ended, and ShardElectionParts::view is already the new view.
  void follow_view(const cluster::ClusterView* before);
  // Calls Group::tick() on each live group, and deletes the state of old groups that is no longer
  // needed.
  void tick();

  // These three return null if there is no such group.
  Group* find(uint64_t id) const;
  // The slot's group in the active ring, if this node is one of its voters.
  Group* current(uint16_t slot) const { return current_[slot]; }
  // The group that tracks the slot's uncommitted keys, which may be a closed one.
  Group* owner(uint16_t slot) const { return owner_[slot]; }
  // The groups that are current or closing, or that have state on disk.
  const std::vector<Group*>& live() const { return live_; }
  // The live groups for which Group::has_work() was true at the last tick or change of the view.
  const std::vector<Group*>& working() const { return working_; }
  // Visits all groups, including those that are no longer live.
  template <class Visit>
  void for_each(const Visit& visit) const {
    for (const auto& [id, group] : groups_) visit(*group);
  }
  bool has_frozen_tail(const object::SlotSet& slots) const;

  void note_unopened_turn(Group& group) { unopened_.push_back(&group); }
  std::vector<Group*>& unopened() { return unopened_; }

  // ---- succession
  // Whether one of the slots is in an old group of this replica that is not closed yet.
  bool is_closing(const object::SlotSet& slots) const;
  // Builds this replica's vote for the group with these slots and this ID. It promises nothing: the
  // caller must still check that its view names the candidate, and then make the promise.
  Vote vote_for(const object::SlotSet& slots, uint64_t id, const object::NodeId& candidate,
                const VoteRequest& request) const;
  // Adds the slots' records of two-phase commit to the vote.
  void add_records(const object::SlotSet& slots, Vote& vote) const;
  void erase_records(const object::SlotSet& slots);
  void erase_records(const std::set<storage::RecordId>& ids);
  // Returns the highest ballot that this replica has promised in any group with some of the slots.
  Ballot promised_in(const object::SlotSet& slots) const;
  // Makes this group the only one that promises ballots for its slots. It takes over the highest
  // ballot and the uncommitted keys of the older groups. REQUIRES: its `is_active` is still false.
  void activate(uint64_t id);
  // Notes in each group with one of these slots that this replica lacks committed changes.
  void note_incomplete(const object::SlotSet& slots) const;

 private:
  std::vector<Group*> sharing(const object::SlotSet& slots) const;
  storage::Rollback inherited_rollback(const object::SlotSet& slots) const;
  Group& open(storage::ElectionState& state);
  void forget_needless_losses();
  // Opens those of the groups in which this node is a voter.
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
