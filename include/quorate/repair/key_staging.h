// stage_keys() fetches what another replica has of some keys, and changes nothing. The caller then
// applies all of it in one turn, so that an interruption never leaves a part of it behind
// (docs/internals/elections.md, "Tails"). Only the ranges that differ are transferred.
//
// Thread: the shard's.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "quorate/repair/replica_access.h"
#include "quorate/repair/slot_messages.h"
#include "quorate/runtime/async.h"

namespace quorate::repair {

inline constexpr size_t kStagedKeysMax = 16'384, kStagedBytesMax = size_t{32} << 20;

struct StagedKeys {
  std::string batch;  // It is empty if this replica lacks nothing.
  // The slot and the last dot of each key in the batch. Its changes add no dots to the slot clocks,
  // so without these a replica that compares clocks with this one would not notice them.
  std::vector<std::pair<uint16_t, object::Dot>> last_dots;

  // REQUIRES: the batch has been applied in this turn.
  runtime::Status add_dots_to(storage::ShardStore& store) const;
};

// Returns nothing beyond the limits above, or if only the source's slot clock shows that it has
// removed one of the keys. REQUIRES: the keys do not change here before the batch is applied.
runtime::Async<runtime::Result<std::optional<StagedKeys>>> stage_keys(const RepairParts& parts,
                                                                      std::vector<KeyName> keys,
                                                                      object::NodeId source);

}  // namespace quorate::repair
