#include "quorate/object/slot_set.h"

#include <vector>

namespace quorate::object {

void SlotSet::encode(std::string& out) const {
  struct Run {
    size_t skipped, slots;
  };
  std::vector<Run> runs;
  const std::bitset<kSlots> others = ~slots_;
  size_t end = 0;  // the end of the previous run
  for (size_t slot = slots_._Find_first(); slot < kSlots; slot = slots_._Find_next(end)) {
    const size_t next = others._Find_next(slot);
    runs.push_back({slot - end, next - slot});
    end = next;
    if (end >= kSlots) break;
  }
  ByteWriter writer(out);
  writer.varint(runs.size());
  for (const Run& run : runs) {
    writer.varint(run.skipped);
    writer.varint(run.slots);
  }
}

std::optional<SlotSet> SlotSet::decode(ByteReader& in) {
  SlotSet set;
  uint64_t end = 0;
  const uint64_t runs = in.count(2);
  for (uint64_t i = 0; i < runs; ++i) {
    const uint64_t skipped = in.varint();
    const uint64_t slots = in.varint();
    // Adjacent runs are not canonical: encode() would have merged them.
    const bool apart = i == 0 || skipped > 0;
    if (!in.ok() || !apart || slots == 0 || skipped > kSlots || slots > kSlots ||
        end + skipped + slots > kSlots) {
      in.reject();
      break;
    }
    for (uint64_t slot = end + skipped; slot < end + skipped + slots; ++slot) {
      set.slots_.set(slot);
    }
    end += skipped + slots;
  }
  if (!in.ok()) return std::nullopt;
  return set;
}

}  // namespace quorate::object
