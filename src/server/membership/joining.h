// What a member changes in its own record as members join in stages (docs/internals/cluster.md,
// "Joining").
//
// A node joins without tokens and takes them when nobody else is on its way. Members that hold
// slots admit who has tokens, one at a time, the lowest id first, and keep to it until that one is
// normal, has given back its tokens or left. So two that took tokens at once may each be admitted
// by some: the higher id gives its tokens back, unless all have admitted it already, and waits.
// Since whoever holds slots admits only one, only one can be admitted by all and go on. A member
// that shall leave does the same; one that returns is on its way until it is normal again. Thread:
// values. See docs/internals/cluster.md.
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

// The record, changed so that its node joins.
cluster::Member joining_record(cluster::Member own);
// Whether a member shall leave: to join again, or for good.
enum class Leaves : uint8_t { no, to_return, for_good };
// Whether members may move: all hold their slots and are well, and there are more than copies.
bool may_move(const cluster::MemberList& members,
              const std::function<cluster::Liveness(const object::NodeId&)>& liveness);
// The member's record, if the list asks for another one than it has.
std::optional<cluster::Member> joining_step(const cluster::MemberList& members,
                                            const object::NodeId& self, Leaves leaves);
// The record of the stage that follows when a member that joins or leaves is done with its stage.
std::optional<cluster::Member> next_stage(const cluster::Member& own);

// Members that hold slots as one of two lists has it.
struct Holders {
  std::vector<object::NodeId> news;          // of theirs, not of ours
  std::vector<object::NodeId> news_to_them;  // of ours, not of theirs
  size_t here = 0;                           // of ours
};
Holders compare_holders(const cluster::MemberList& ours, std::span<const cluster::Member> theirs);
// Which side joins in stages when two lists together have more holders than copies of a key. Only
// a single node can, or nodes of a cluster without data. REQUIRES: `holders.news` is not empty.
enum class Joiner : uint8_t { nobody, they, this_node, our_members };
Joiner who_joins(const Holders& holders, const object::NodeId& self, const object::NodeId& stranger,
                 bool we_hold_data, bool they_hold_data);

// The member whose coming or going this node conducts: as a rule itself.
const cluster::Member& stages_coordinated_by(const cluster::MemberList& members,
                                             const object::NodeId& self);
// The record of a member that an operator removes. It has left at once while there are no more
// members than copies, or if it has not taken over its slots. Else it must be dead, and leaves in
// stages, which `self` conducts; before that who is on its way ends its own, without it. The record
// is what it was while another node that is not dead conducts that already.
runtime::Result<cluster::Member> removed_record(
    const cluster::MemberList& members, const cluster::Member& member, const object::NodeId& self,
    const std::function<bool(const object::NodeId&)>& is_dead);
// Who is to join, as the body of a message.
std::string encode_nodes(std::span<const object::NodeId> nodes);
std::vector<object::NodeId> decode_nodes(std::string_view body);

}  // namespace quorate::server
