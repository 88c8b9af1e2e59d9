// A member is *superseded* once another member has begun to purge tombstones without it
// (docs/internals/membership.md, "A pair"). Its data could bring removed keys back, so the others
// treat it as dead and refuse its shards, and it must restart empty.
//
// The mark is a cluster setting, whose writer is the member that keeps its data. If two members
// have marked each other, the one with the lower ID keeps its data. Thread: pure functions.
#pragma once

#include "quorate/cluster/member_list.h"

namespace quorate::cluster {

Setting superseded_setting(const object::NodeId& member, const object::NodeId& writer);
bool is_superseded(const MemberList& members, const object::NodeId& member);

}  // namespace quorate::cluster
