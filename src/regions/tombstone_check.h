// check_tombstones() implements coordinator::LinkedRegions::confirm(). It sends the request that a
// sweep sends to the local members to the slots' leaders in each other region. Their own sweeps
// protect their other replicas. Thread: the shard's.
#pragma once

#include <span>
#include <vector>

#include "regions/region_link.h"

namespace quorate::redis {

void check_tombstones(RegionContext& context, std::span<RegionLink* const> links,
                      const std::vector<repair::SlotClock>& slots,
                      coordinator::LinkedRegions::Confirmed done);

}  // namespace quorate::redis
