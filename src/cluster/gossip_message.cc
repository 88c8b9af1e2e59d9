#include "cluster/gossip_message.h"

#include <algorithm>

namespace quorate::cluster {
namespace {

// The index of a liveness in this array is its code on the wire.
constexpr Liveness kWireLiveness[] = {Liveness::alive, Liveness::impaired, Liveness::suspected,
                                      Liveness::dead};
// These bits of an incarnation number mark `returning`. Release 0.1.0 never sets both.
constexpr uint64_t kReturning = (uint64_t{1} << 31) | 1;

}  // namespace

uint8_t LivenessRumor::liveness_code() const {
  const Liveness on_wire = liveness == Liveness::returning ? Liveness::impaired : liveness;
  return static_cast<uint8_t>(std::ranges::find(kWireLiveness, on_wire) - kWireLiveness);
}

void LivenessRumor::set_liveness_code(uint8_t code) {
  liveness = kWireLiveness[std::min(code, kLivenessCodeMax)];
  if (liveness == Liveness::impaired && (incarnation & kReturning) == kReturning)
    liveness = Liveness::returning;
}

uint64_t incarnation_for(Liveness own, uint64_t least) {
  if (own == Liveness::returning) return least | kReturning;
  return (least & kReturning) == kReturning ? least + 1 : least;
}

}  // namespace quorate::cluster
