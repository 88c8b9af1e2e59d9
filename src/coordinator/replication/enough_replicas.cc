#include "quorate/coordinator/replication/enough_replicas.h"

#include <fmt/format.h>

namespace quorate::coordinator {

runtime::Status enough_replicas(const cluster::ClusterView& view, uint16_t slot, unsigned write,
                                std::string_view of) {
  const unsigned healthy = view.healthy_replicas(slot);
  if (healthy >= write) return {};
  return runtime::fail(
      runtime::ErrorCode::no_quorum,
      fmt::format("{} of {} replicas of {} can be reached, {} are needed to write it", healthy,
                  view.preference_list(slot).size(), of, write));
}

runtime::Status enough_replicas(const cluster::ClusterView& view, const object::SlotSet& slots) {
  runtime::Status status;
  slots.for_each([&](uint16_t slot) {
    const unsigned write = view.quorum().write;
    if (!status || view.healthy_replicas(slot) >= write) return;
    status = enough_replicas(view, slot, write, fmt::format("slot {}", slot));
  });
  return status;
}

}  // namespace quorate::coordinator
