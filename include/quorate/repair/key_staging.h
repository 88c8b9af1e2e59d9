// stage_keys() fetches what another replica has of some keys, and changes nothing. The caller then
// applies all of it in one turn, so that an interruption never leaves a part of it behind
// (docs/internals/elections.md, "Tails"). Only the ranges that differ are transferred.
//
// Thread: the shard's.
#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <vector>

#include "quorate/repair/replica_access.h"
#include "quorate/repair/slot_messages.h"
#include "quorate/runtime/async.h"

namespace quorate::repair {

inline constexpr size_t kStagedKeysMax = 16'384, kStagedBytesMax = size_t{32} << 20;

// A batch of changes, which is empty if this replica lacks nothing. There is none beyond the limits
// above, or if only the source's slot clock shows that it has removed one of the keys.
using StagedKeys = std::optional<std::string>;

// REQUIRES: the keys do not change here before the batch is applied.
runtime::Async<runtime::Result<StagedKeys>> stage_keys(const RepairParts& parts,
                                                       std::vector<KeyName> keys,
                                                       object::NodeId source);

}  // namespace quorate::repair
