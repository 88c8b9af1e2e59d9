// Elections connects a shard's consensus groups (group.h) to the rest of the shard. It passes each
// change, turn (Raft's log entry) and request to the group that it belongs to
// (docs/internals/elections.md). A *strict* change needs a majority and may be discarded by an
// election, and a *loose* one needs none. A *tail* is a replica's uncommitted keys (tail.h).
//
// Thread: the shard's.
#pragma once

#include <boost/container/small_vector.hpp>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string_view>

#include "quorate/coordinator/election/receipt_client.h"
#include "quorate/coordinator/election/terms.h"

#include "coordinator/election/election_parts.h"
#include "coordinator/election/group.h"
#include "coordinator/election/group_table.h"
#include "coordinator/election/term_leases.h"

namespace quorate::coordinator {

class Elections final : public Terms {
 public:
  // Serves PeerService::election from now on. REQUIRES: all arguments outlive it.
  Elections(ElectionHost& host, const repair::RepairParts& repair, repair::SlotPuller& puller,
            ShardScheduler& scheduler);
  Elections(const Elections&) = delete;
  Elections& operator=(const Elections&) = delete;

  void set_view(std::shared_ptr<const cluster::ClusterView> view);
  // Call it at the end of each pass of the event loop, after the pass's changes were sent.
  void end_turn();

  bool is_enabled() const { return parts_.view != nullptr && parts_.view->has_elections(); }
  // Whether a write with the cluster's W must wait, because this node is not the slot's leader yet.
  bool lacks_term(uint16_t slot) const {
    return has_strict_writes() && served_log(slot) == nullptr;
  }
  // Whether this node is allowed to coordinate writes of the slot: Group::may_order_writes() holds,
  // and no other node may hold its lease. Without elections, the slot's group must have no tail.
  bool may_order_writes(uint16_t slot) const;
  // Whether this replica's last promise in the slot's group was given to the node.
  bool follows(const object::NodeId& node, uint16_t slot) const;
  // Whether this replica's copy of the key is allowed to count in a quorum read by `reader`.
  bool may_vouch(const object::NodeId& reader, const object::Key& key) const;
  // Whether this replica has caught up with a term in each of its current groups.
  bool has_handed_over() const;
  // Whether this node has joined the ring and has installed a term in each of its groups. Groups
  // with a dead voter are ignored, because they may never elect a leader.
  bool is_complete_voter() const;
  void on_role_changed();
  void add_statistics(ElectionStats& stats) const;
  // Returns the key's group if a write with W = `copies` could leave the key with uncommitted
  // changes both with and without a majority quorum. The caller must then check
  // Group::obstacle_to(). Returns null if it could not, as for a key with a sloppy quorum.
  Group* group_of_mixed_write(const object::Key& key, unsigned copies) const {
    Group* const group = groups_.current(key.slot);
    if (group == nullptr) return nullptr;
    // With W <= N/2 only transactions make changes that need a majority. The leader needs no check
    // then, because the transactions' locks keep other writes away.
    const bool may_mix = has_strict_writes() ? group->may_have_loose_changes() ||
                                                   2 * copies <= parts_.view->quorum().replicas
                                             : group->served() == nullptr;
    return may_mix && !parts_.view->conflict_policies().sloppy(key.name) ? group : nullptr;
  }

  // ---- leases, as in TermLeases
  bool has_lease(uint16_t slot, uint64_t now_us) const {
    const Group* const group = groups_.current(slot);
    return group != nullptr && TermLeases::holds(*group, now_us);
  }
  object::SlotSet leased_slots(uint64_t now_us) const;
  void give_up_leases() { leases_.give_up(); }

  // ---- power loss and damage
  // Whether this replica may lack committed changes of the key: after a power loss or damage, or in
  // a new group that has not taken over its slots' data yet.
  bool may_lack_changes(const object::Key& key) const;
  // Whether this replica may have lost writes in some group, and that group has a healthy majority
  // that can restore them.
  bool is_about_to_recover() const;
  // Whether this replica accepts repairs of the slot from the node (ReplicaRecovery::admits()).
  bool admits(const object::NodeId& from, uint16_t slot) const;
  // Notes that the node has changed the slot, by a turn or else by anti-entropy or read repair.
  void note_applied(uint16_t slot, const object::NodeId& from, bool is_turn);
  // This replica has dropped a damaged slot, to fetch it again from the others.
  void note_dropped(uint16_t slot);
  // Notes that this node has started from an older copy of its directory. It marks all slots as
  // damaged if elections can discard writes, and otherwise does nothing.
  void note_restore();

  // ---- Terms
  std::optional<TermId> term_of(uint16_t slot) const override;
  bool serves(const TermId& term) const override;
  uint64_t promises() const override { return parts_.promises; }
  void on_change(std::function<void()> callback) override { on_change_ = std::move(callback); }
  void set_observer(TermObserver& observer) override { parts_.observer = &observer; }
  void write(const storage::RecordId& id, std::string_view record) override;
  void confirm(uint16_t slot) override { groups_.current(slot)->confirm(); }
  void erase(const storage::RecordId& id) override;
  void when_committed(const TermId& term, Committed done) override;
  Receipts* receipts(uint64_t group) override;
  ReceiptClient& receipt_client() override { return receipt_client_; }

  // ---- the tails of all groups, as in Tail
  bool has_tail() const override;
  bool has_frozen_tail() const override { return groups_.has_frozen_tail(object::SlotSet::all()); }
  bool is_stale(const object::Key& key) const;
  void protect(const object::Change& change) {
    if (Tail* const tail = tail_of(change.slot)) tail->protect(change);
  }
  void when_shareable(const object::NodeId& to, const object::Key& key, Tail::Shareable done);
  void when_all_committed(Committed done) override;
  uint64_t resolutions() const;
  // Tells `done` whether a finished read of the slots is valid: all that it saw has committed, and
  // this node still leads them. For slots outside `leased`, it commits an empty turn as proof.
  void confirm_read(const object::SlotSet& slots, const object::SlotSet& leased, Committed done);

  // ---- for Replicator
  // Returns whether a write of the key with W = `copies` needs a majority (strict) or not (loose).
  Durability durability_of(std::string_view key, unsigned copies) const {
    const bool is_strict = has_strict_writes() && 2 * copies > parts_.view->quorum().replicas &&
                           !parts_.view->conflict_policies().sloppy(key);
    return is_strict ? Durability::strict : Durability::loose;
  }
  // Whether this node leads the slot, and `node` has all that was committed in earlier terms.
  bool is_complete_follower(const object::NodeId& node, uint16_t slot) const {
    return served_log(slot) != nullptr && groups_.current(slot)->followers().is_complete(node);
  }
  // Whether to merge a change that is not part of a leader's log entry. It comes from anti-entropy
  // or read repair (`is_repair`), or from a write that needs no majority.
  bool admit(const object::Change& change, const object::NodeId& from, bool is_repair);
  // Notes a change that this node has made in the current turn, before the turn is sent.
  void add(uint64_t turn, const object::Change& change, uint64_t key_hash, Durability durability);
  using OpenedTurns = boost::container::small_vector<OpenedTurn, 4>;
  // Closes the turn to further changes, and returns a header for each group that it has changed.
  OpenedTurns open(uint64_t turn);
  // Call it when turns have reached their quorum or timed out, before their replies are released.
  void on_turns_resolved();
  // Accepts another node's turn (log entry) in all groups that the headers name, or in none.
  // REQUIRES: if the turn is accepted, the caller applies its changes at once.
  Voter::Acceptance accept(std::span<const TurnHeader> headers);

  // ---- for ShardCluster
  // Asks the node whether it still accepts this node as the leader of their common groups.
  void confirm_terms_with(const object::NodeId& node);
  // Confirms that this node still leads each of its groups, as Group::doubt_term() does.
  void doubt_terms();

 private:
  void note_damage(const object::SlotSet& slots);
  void check_damaged_rows();
  bool has_strict_writes() const {
    return parts_.view != nullptr && parts_.view->has_strict_writes();
  }
  const TermLog* served_log(uint16_t slot) const {
    const Group* const group = groups_.current(slot);
    return group == nullptr ? nullptr : group->served();
  }
  Tail* tail_of(uint16_t slot) const {
    Group* const group = groups_.owner(slot);
    return group == nullptr || group->tail().empty() ? nullptr : &group->tail();
  }
  // Returns the group that tracks the slot's uncommitted keys, or else its current group, or null.
  Group* group_of(uint16_t slot) const {
    Group* const owner = groups_.owner(slot);
    return owner != nullptr ? owner : groups_.current(slot);
  }
  void tick();
  void notify_change() const;

  ShardElectionParts parts_;
  GroupTable groups_;
  TermLeases leases_;
  ReceiptClient receipt_client_;
  // The turn that is being applied, and those of its groups that have installed the turn's term.
  boost::container::small_vector<const Group*, 4> applying_;
  uint64_t applying_turn_ = 0;
  bool is_applying_latest_ = false;  // None of those groups has had a later turn.
  // Whether some slot may have lost writes. It is cached at each tick, so that a turn need not look
  // at all slots.
  bool may_be_recovering_ = false;
  std::function<void()> on_change_;
  std::unique_ptr<runtime::Timer> tick_;
};

}  // namespace quorate::coordinator
