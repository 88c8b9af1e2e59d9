// replace_keys() makes the local copies of keys equal to another replica's, instead of merging the
// two. That discards local changes which were never committed (docs/internals/elections.md,
// "Tails"). Only the ranges that differ are transferred.
//
// The dots of the discarded changes stay in the slot clock, so a late copy of such a change is
// ignored. Thread: the shard's.
#pragma once

#include <functional>
#include <vector>

#include "quorate/repair/replica_access.h"
#include "quorate/repair/slot_messages.h"
#include "quorate/runtime/async.h"

namespace quorate::repair {

struct KeyReplacement {
  std::vector<KeyName> keys;
  object::NodeId source{};
  // A key is left as it is from the moment that this returns false.
  std::function<bool(const KeyName&)> is_wanted;
  // This is called for each key that has changed, even if its transfer has failed halfway.
  std::function<void(const KeyName&)> on_changed;
  // This is called for each key whose transfer is complete.
  std::function<void(const KeyName&)> on_complete;
};

// REQUIRES: the source has every committed change of the keys that this replica has, and no other
// change reaches the local keys meanwhile.
runtime::Async<runtime::Status> replace_keys(const RepairParts& parts, KeyReplacement replacement);

}  // namespace quorate::repair
