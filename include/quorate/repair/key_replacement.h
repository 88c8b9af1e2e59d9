// replace_key() makes the local copy of a key equal to another replica's, instead of merging the
// two. That discards local changes which were never committed (docs/internals/elections.md,
// "Tails"). Only the ranges that differ are transferred.
//
// The dots of the discarded changes stay in the slot clock, so a late copy of such a change is
// ignored. Thread: the shard's.
#pragma once

#include <functional>

#include "quorate/repair/replica_access.h"
#include "quorate/repair/slot_messages.h"
#include "quorate/runtime/async.h"

namespace quorate::repair {

// The key is left as it is from the moment that `is_wanted` returns false. The result says whether
// the key has changed. REQUIRES: the source has every committed change of the key that this replica
// has, and no other change reaches the local key meanwhile.
runtime::Async<runtime::Result<bool>> replace_key(const RepairParts& parts, KeyName key,
                                                  object::NodeId source,
                                                  std::function<bool()> is_wanted);

}  // namespace quorate::repair
