#include "server/membership/joining.h"

#include <algorithm>
#include <utility>

#include "quorate/cluster/cluster_view.h"
#include "quorate/cluster/token_choice.h"
#include "quorate/runtime/assert.h"

namespace quorate::server {
namespace {

using cluster::Member;
using cluster::MemberList;
using cluster::MemberStatus;
using object::NodeId;

constexpr unsigned kForData = 1, kNamesStranger = 2;  // the flags of JoinFirst

bool owns_slots(const Member& member) {
  return member.has_tokens() && member.status != MemberStatus::joining;
}

// Whether the member is joining or leaving with tokens, or is between leaving and rejoining.
bool is_moving(const Member& member) {
  return (member.has_tokens() || member.returns) && member.status != MemberStatus::normal;
}

template <class Condition>
bool any_member(const MemberList& members, const Condition& condition) {
  return std::ranges::any_of(members.members(),
                             [&](const auto& entry) { return condition(entry.second); });
}

bool has_other_owner(const MemberList& members, const NodeId& self) {
  return any_member(members, [&](const Member& of) { return of.id != self && owns_slots(of); });
}

// Whether all normal members have admitted the node. False if there is no normal member.
bool admitted_by_all(const MemberList& members, const NodeId& node) {
  const auto admits = [](const Member& member) {
    return member.has_tokens() && member.status == MemberStatus::normal;
  };
  return any_member(members, admits) && !any_member(members, [&](const Member& member) {
           return admits(member) && member.admitted != node;
         });
}

// Whether this moving member must back off in favour of another one. A dead member that is being
// removed always has priority, because it cannot back off itself.
bool must_back_off(const MemberList& members, const Member& own) {
  return !admitted_by_all(members, own.id) && any_member(members, [&](const Member& member) {
    return member.id != own.id && is_moving(member) &&
           (member.id < own.id || is_being_removed(member) || admitted_by_all(members, member.id));
  });
}

// Takes the next step for a joining member.
void update_joining_tokens(const MemberList& members, Member& own) {
  QUORATE_ASSERT(own.status == MemberStatus::joining);
  // All members may be about to join another cluster. If they took slots from each other meanwhile,
  // they would enter that cluster as owners of keys that they never fetched.
  const bool all_join = all_are_joining(members);
  if (!own.tokens.empty()) {
    if (all_join || must_back_off(members, own)) own = joining_record(own);
    return;
  }
  if (all_join) return;
  const auto is_other = [&](const Member& member) {
    return member.id != own.id && is_moving(member);
  };
  // A rejoining member was already admitted, so it finishes its move instead of waiting for others.
  if (own.returns ? must_back_off(members, own) : any_member(members, is_other)) return;
  own.tokens =
      cluster::choose_tokens(members.on_ring(), own.on_ring(), quorum_of(members).replicas);
  own.admitted = own.id;
}

// Takes the next step for a member that wants to leave. A tie between two is broken as for joins.
void leave_or_wait(const MemberList& members, Member& own, Leaves leaves) {
  QUORATE_ASSERT(own.status != MemberStatus::joining && leaves != Leaves::no);
  if (own.status == MemberStatus::normal) {
    const bool last = !any_member(members, [&](const Member& member) {
      return member.id != own.id && member.has_tokens() && member.status == MemberStatus::normal;
    });
    if (last || any_member(members, is_moving)) return;
    own.status = MemberStatus::leaving;
    own.admitted = own.id;
    own.returns = leaves == Leaves::to_return;
    return;
  }
  own.returns = own.returns && leaves == Leaves::to_return;
  if (own.status != MemberStatus::leaving) return;
  if (!must_back_off(members, own) && has_other_owner(members, own.id)) return;
  own.status = MemberStatus::normal;
  own.admitted = {};
  own.returns = false;
}

bool awaits_removal(const Member& member) {
  return member.status == MemberStatus::leaving && is_being_removed(member);
}

// Members that are being removed cannot back off. So if owners have admitted different ones, they
// all change to the first that its driver has admitted. No other removal can have been confirmed by
// all.
void follow_the_driver(const MemberList& members, Member& own) {
  const auto first = std::ranges::find_if(members.members(), [&](const auto& entry) {
    const Member* const driver = members.find(entry.second.admitted);
    return awaits_removal(entry.second) && driver != nullptr && driver->admitted == entry.first &&
           driver->status == MemberStatus::normal;
  });
  if (first != members.members().end()) own.admitted = first->first;
}

// Updates which moving member this slot owner admits.
void admit(const MemberList& members, Member& own) {
  QUORATE_ASSERT(own.status == MemberStatus::normal && own.has_tokens());
  const Member* const before = members.find(own.admitted);
  if (before != nullptr && awaits_removal(*before)) return follow_the_driver(members, own);
  if (before != nullptr && is_moving(*before)) return;
  own.admitted = {};
  // A member in `handover` or `parting` was admitted by all, and must finish first.
  const auto handover = [](const Member& member) {
    return is_moving(member) &&
           (member.status == MemberStatus::handover || member.status == MemberStatus::parting);
  };
  if (any_member(members, handover)) return;
  const auto first = std::ranges::find_if(
      members.members(), [](const auto& entry) { return is_moving(entry.second); });
  if (first != members.members().end()) own.admitted = first->first;
}

}  // namespace

bool is_being_removed(const Member& member) {
  return member.status > MemberStatus::normal && member.admitted != member.id;
}

// A list that was cut off may still name owners that the other list has removed since.
OwnerDiff compare_owners(const MemberList& ours, std::span<const Member> theirs) {
  const auto has_left = [](const Member& owner, const Member* other_record) {
    return other_record != nullptr && !other_record->belongs() &&
           other_record->version > owner.version;
  };
  OwnerDiff of;
  for (const Member& member : theirs) {
    const Member* const known = ours.find(member.id);
    if (!owns_slots(member) || has_left(member, known)) continue;
    if (known == nullptr || !owns_slots(*known)) of.only_theirs.push_back(member.id);
  }
  for (const auto& [id, member] : ours.members()) {
    const auto at = std::ranges::find(theirs, id, &Member::id);
    const Member* const known = at == theirs.end() ? nullptr : &*at;
    if (!owns_slots(member) || has_left(member, known)) continue;
    ++of.here;
    if (known == nullptr || !owns_slots(*known)) of.only_ours.push_back(id);
  }
  return of;
}

Joiner who_joins(const OwnerDiff& owners, const Sides& sides, unsigned replicas) {
  const auto& [only_theirs, only_ours, here] = owners;
  const bool they_can = only_ours.empty() || only_theirs == std::vector{sides.stranger};
  const bool we_can = only_ours == std::vector{sides.self};
  const Joiner our_side = we_can ? Joiner::this_node : Joiner::our_members;
  const bool fits = here + only_theirs.size() <= replicas;
  const bool are_two_clusters = only_ours.size() == here;
  if (are_two_clusters && sides.ours != sides.theirs && (fits || they_can == we_can)) {
    return sides.ours > sides.theirs ? Joiner::they : our_side;
  }
  if (fits) return Joiner::both_at_once;
  const bool we_hold_data = sides.ours == Establishment::has_data;
  const bool they_hold_data = sides.theirs == Establishment::has_data;
  if (they_can != we_can) return we_can ? Joiner::this_node : Joiner::they;
  if (!we_can && (we_hold_data || they_hold_data)) {
    if (!we_hold_data) return Joiner::our_members;
    return they_hold_data ? Joiner::none : Joiner::they;
  }
  // The smaller side joins, or on a tie the side with the higher id. Both sides must reach the same
  // result, because nodes that are installed together may meet in any order.
  const bool we_do = std::pair(only_ours.size(), only_theirs.front()) <
                     std::pair(only_theirs.size(), only_ours.front());
  return we_do ? our_side : Joiner::they;
}

Member joining_record(Member own) {
  own.status = MemberStatus::joining;
  own.tokens.clear();
  own.admitted = {};
  ++own.version;
  return own;
}

Member left_record(Member member) {
  member.status = MemberStatus::left;
  member.tokens.clear();
  member.admitted = {};
  member.returns = false;
  return member;
}

bool all_are_joining(const MemberList& members) {
  const auto is_joining = [](const Member& of) { return of.status == MemberStatus::joining; };
  const auto has_joined = [&](const Member& of) { return of.belongs() && !is_joining(of); };
  return any_member(members, is_joining) && !any_member(members, has_joined);
}

std::optional<Member> founding_record(
    const MemberList& members, const NodeId& self,
    const std::function<cluster::Liveness(const NodeId&)>& liveness) {
  const auto prevents_it = [&](const Member& member) {
    if (!member.belongs()) return member.id == self;
    return member.id < self || liveness(member.id) != cluster::Liveness::alive;
  };
  if (!all_are_joining(members) || any_member(members, prevents_it)) return std::nullopt;
  Member own = *members.find(self);
  own.status = MemberStatus::normal;
  own.tokens = cluster::choose_tokens({}, own.on_ring(), quorum_of(members).replicas);
  own.admitted = {};
  ++own.version;
  return own;
}

bool may_move(const MemberList& members,
              const std::function<cluster::Liveness(const NodeId&)>& liveness) {
  size_t owners = 0;
  for (const auto& [id, member] : members.members()) {
    if (!member.belongs()) continue;
    const bool is_alive = liveness(id) == cluster::Liveness::alive;
    if (!is_alive || !member.has_tokens() || member.status != MemberStatus::normal) return false;
    ++owners;
  }
  return owners > quorum_of(members).replicas;
}

std::optional<Member> joining_step(const MemberList& members, const NodeId& self, Leaves leaves) {
  QUORATE_ASSERT(members.find(self) != nullptr);
  const Member& before = *members.find(self);
  // The empty owners that admitted this node may have become `joining` for another cluster since.
  if (before.status == MemberStatus::handover && !has_other_owner(members, self)) {
    return next_stage(before);
  }
  Member own = before;
  if (own.status == MemberStatus::joining) {
    update_joining_tokens(members, own);
  } else if (leaves != Leaves::no) {
    leave_or_wait(members, own, leaves);
  }
  if (own.status == MemberStatus::normal && own.has_tokens()) admit(members, own);
  if (own == before) return std::nullopt;
  own.version = before.version + 1;
  return own;
}

std::optional<Member> next_stage(const Member& own) {
  Member changed = own;
  ++changed.version;
  if (own.status == MemberStatus::joining) {
    changed.status = MemberStatus::handover;
  } else if (own.status == MemberStatus::handover) {
    changed.status = MemberStatus::normal;
    changed.admitted = {};
    changed.returns = false;
  } else if (own.status == MemberStatus::leaving) {
    changed.status = MemberStatus::parting;
  } else if (own.status == MemberStatus::parting) {
    changed.status = MemberStatus::left;
    changed.tokens.clear();
    changed.admitted = {};
  } else {
    return std::nullopt;
  }
  return changed;
}

const Member& stages_coordinated_by(const MemberList& members, const NodeId& self) {
  QUORATE_ASSERT(members.find(self) != nullptr);
  const Member& own = *members.find(self);
  // As in the view, a parting member comes first. A new driver may never have admitted it.
  const auto parting = std::ranges::find(members.members(), MemberStatus::parting,
                                         [](const auto& entry) { return entry.second.status; });
  const Member* const mover =
      parting == members.members().end() ? members.find(own.admitted) : &parting->second;
  const bool coordinates_stages = mover != nullptr && is_moving(*mover) &&
                                  mover->status > MemberStatus::normal && mover->admitted == self;
  return coordinates_stages ? *mover : own;
}

runtime::Result<Member> removed_record(const MemberList& members, const Member& member,
                                       const NodeId& self,
                                       const std::function<bool(const NodeId&)>& is_dead) {
  const auto owners = std::ranges::count_if(
      members.members(), [](const auto& entry) { return owns_slots(entry.second); });
  if (!owns_slots(member) || std::cmp_less_equal(owners, quorum_of(members).replicas)) {
    return left_record(member);
  }
  if (!is_dead(member.id)) {
    return runtime::fail(
        "The node holds slots, and there are more members than copies of a key: it has to hand "
        "them to others first, by DYN.LEAVE");
  }
  const auto coordinates_stages = [&](const NodeId& node) {
    const Member* const of = members.find(node);
    return of != nullptr && of->status == MemberStatus::normal && of->has_tokens() &&
           !is_dead(node);
  };
  Member removed = member;
  removed.returns = false;
  if (member.status > MemberStatus::normal && coordinates_stages(member.admitted)) return removed;
  if (!coordinates_stages(self)) {
    return runtime::fail("This node is joining or leaving itself: ask another one to forget it");
  }
  removed.status = std::max(member.status, MemberStatus::leaving);
  removed.admitted = self;
  return removed;
}

std::string JoinFirst::encode() const {
  std::string body;
  for (const NodeId& node : nodes) body.append(node.begin(), node.end());
  if (stranger) body.append(stranger->begin(), stranger->end());
  body += static_cast<char>((for_data ? kForData : 0) | (stranger ? kNamesStranger : 0));
  return body;
}

JoinFirst JoinFirst::decode(std::string_view body) {
  JoinFirst message{std::vector<NodeId>(body.size() / sizeof(NodeId))};
  for (NodeId& node : message.nodes) {
    std::ranges::copy(body.substr(0, node.size()), node.begin());
    body.remove_prefix(node.size());
  }
  const unsigned flags = body.empty() ? 0 : static_cast<uint8_t>(body.front());
  message.for_data = (flags & kForData) != 0;
  if ((flags & kNamesStranger) != 0 && !message.nodes.empty()) {
    message.stranger = message.nodes.back();
    message.nodes.pop_back();
  }
  return message;
}

}  // namespace quorate::server
