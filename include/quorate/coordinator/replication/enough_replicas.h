// These checks refuse a write before it changes anything, if fewer than W replicas are healthy.
// Their error has the code no_quorum. Thread: any.
#pragma once

#include <cstdint>
#include <string_view>

#include "quorate/cluster/cluster_view.h"
#include "quorate/object/slot_set.h"
#include "quorate/runtime/error.h"

namespace quorate::coordinator {

// Fails if fewer than `write` replicas of the slot are healthy. `of` names the slot in the error
// text, for example "the key".
runtime::Status enough_replicas(const cluster::ClusterView& view, uint16_t slot, unsigned write,
                                std::string_view of);
// Checks each slot against the cluster's W.
runtime::Status enough_replicas(const cluster::ClusterView& view, const object::SlotSet& slots);

}  // namespace quorate::coordinator
