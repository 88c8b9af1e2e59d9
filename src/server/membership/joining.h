// These functions are the state machine of staged joins and leaves. They compute how a member
// changes its own record (docs/internals/membership.md, "Joining").
//
// A node joins without tokens, and takes them when no other member is moving (joining or leaving).
// Each member that owns slots admits one moving member at a time, the lowest id first, and keeps
// that choice until the mover is normal, has given up its tokens or has left. A mover proceeds only
// when all have admitted it, so at most one proceeds.
//
// Two nodes that took tokens at the same time may each be admitted by some members. Then the one
// with the higher id gives up its tokens and waits, unless all have already admitted it. Leaving
// members follow the same protocol. A member that leaves in order to rejoin counts as moving until
// it is normal again.
//
// Thread: pure functions. See docs/internals/membership.md.
#pragma once

#include <functional>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/cluster/gossip.h"
#include "quorate/cluster/member_list.h"
#include "quorate/runtime/error.h"

namespace quorate::server {

// Whether another node drives the departure of this member, which was dead.
bool is_being_removed(const cluster::Member& member);
// Returns the next version of the record, with the status `joining` and no tokens.
cluster::Member joining_record(cluster::Member own);
// Whether no member owns slots. Empty nodes that start together can reach this state, because two
// groups of them may each decide from an outdated list that it has to join the other. It
// also follows the removal of the last owner.
bool all_are_joining(const cluster::MemberList& members);
// Returns the record with which this node takes all slots, so that the others can join it. Only the
// lowest id does so, and only if all members are joining and alive. REQUIRES: the members have had
// the time to join any other cluster that they have met.
std::optional<cluster::Member> founding_record(
    const cluster::MemberList& members, const object::NodeId& self,
    const std::function<cluster::Liveness(const object::NodeId&)>& liveness);
// Whether a member wants to leave, and if so, whether in order to rejoin or permanently.
enum class Leaves : uint8_t { no, to_return, for_good };
// Whether a member may begin to change its place on the ring: all members are normal and alive, and
// there are more than N of them.
bool may_move(const cluster::MemberList& members,
              const std::function<cluster::Liveness(const object::NodeId&)>& liveness);
// Returns the next version of this node's record, if the member list calls for a change.
std::optional<cluster::Member> joining_step(const cluster::MemberList& members,
                                            const object::NodeId& self, Leaves leaves);
// Returns the record for the next stage of a join or leave, or nullopt if there is no next stage.
std::optional<cluster::Member> next_stage(const cluster::Member& own);

// The difference between two member lists, in members that own slots.
struct OwnerDiff {
  std::vector<object::NodeId> only_theirs;  // owners in their list, but not in ours
  std::vector<object::NodeId> only_ours;    // owners in our list, but not in theirs
  size_t here = 0;                          // the number of owners in our list
};
OwnerDiff compare_owners(const cluster::MemberList& ours, std::span<const cluster::Member> theirs);
// What a cluster has to lose, in ascending order.
enum class Establishment : uint8_t { none, founded, has_data };
// Decides which side joins in stages, or that both lists may merge at once. The latter is only for
// clusters that are equally established and have at most N owners together, and for two lists of
// one cluster. With more owners, only a single node can join, or the nodes of a cluster without
// data. REQUIRES: `owners.only_theirs` is not empty.
enum class Joiner : uint8_t { none, both_at_once, they, this_node, our_members };
struct Sides {
  object::NodeId self{}, stranger{};
  Establishment ours = Establishment::none, theirs = Establishment::none;
};
Joiner who_joins(const OwnerDiff& owners, const Sides& sides, unsigned replicas);

// Returns the member whose join or leave this node drives. That is this node itself, unless it is
// removing a dead member.
const cluster::Member& stages_coordinated_by(const cluster::MemberList& members,
                                             const object::NodeId& self);
// Returns the record of a member that no longer belongs to the cluster, with its version unchanged.
cluster::Member left_record(cluster::Member member);
// Returns the new record of a member that an operator removes (CLUSTER FORGET). The member is
// `left` at once if there are at most N owners or if it does not own slots yet. Otherwise it must
// be dead, and leaves in stages that `self` drives; a move that is already in progress finishes
// first, without the dead member. The record is unchanged if another live node already drives the
// removal.
runtime::Result<cluster::Member> removed_record(
    const cluster::MemberList& members, const cluster::Member& member, const object::NodeId& self,
    const std::function<bool(const object::NodeId&)>& is_dead);

// The body of kJoinFirst: the ids, and then a byte of flags.
struct JoinFirst {
  std::vector<object::NodeId> nodes;  // They must become `joining`.
  bool for_data = false;              // The cluster that they are to join has data.
  // If a member passes the request on, this is the node of the other cluster that it has met.
  std::optional<object::NodeId> stranger = std::nullopt;

  std::string encode() const;
  static JoinFirst decode(std::string_view body);
};

}  // namespace quorate::server
