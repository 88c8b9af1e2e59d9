#include "coordinator/reads/read_lease_messages.h"

#include <algorithm>

namespace quorate::coordinator {

// The hash is a sum, so that the order of the clock's runs does not matter. That order differs
// between nodes, because each numbers the actors in its own way.
uint64_t clock_digest(const object::CausalContext& clock, object::Dot last,
                      const object::ActorTable& actors) {
  uint64_t sum = 0;
  for (const auto& run : clock.runs()) {
    const uint64_t end = run.actor == last.actor ? std::min(run.last, last.n) : run.last;
    if (end < run.first) continue;
    sum += actors.digest({run.actor, end}) - actors.digest({run.actor, run.first - 1});
  }
  return sum;
}

}  // namespace quorate::coordinator
