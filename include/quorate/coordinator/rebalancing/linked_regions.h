// LinkedRegions is the interface through which a shard's cluster code uses the links to other
// regions, which the module `regions` implements. Thread: the shard's.
#pragma once

#include <cstdint>
#include <functional>
#include <string_view>
#include <vector>

#include "quorate/object/slot_set.h"
#include "quorate/repair/slot_messages.h"

namespace quorate::coordinator {

class LinkedRegions {
 public:
  virtual ~LinkedRegions() = default;

  // The shard has applied a new view of its cluster.
  virtual void view_changed() = 0;
  // Reports that the slot has received a new change from another node of this region.
  virtual void merged(uint16_t slot) = 0;
  // Queues an encoded report of a key access (for LRU and LFU) to the slot's leaders in other
  // regions. REQUIRES: the caller then calls send_uses() before it returns to the event loop.
  virtual void report_use(uint16_t slot, std::string_view report) = 0;
  virtual void send_uses() = 0;
  // Whether a linked region has announced a data format before `format` (cluster/data_format.h).
  virtual bool any_predates(uint64_t format) const = 0;

  // confirm() finds the slots whose tombstones may be purged. For such a slot, every other region
  // has on disk all that the given version vector covers, and that region's earlier changes have
  // arrived here. REQUIRES: the slots ascend, and there are at most repair::kComparedSlotsMax.
  using Confirmed = std::move_only_function<void(const object::SlotSet&)>;
  virtual void confirm(const std::vector<repair::SlotClock>& slots, Confirmed done) = 0;
};

}  // namespace quorate::coordinator
