#include "quorate/dispatch/routing/turn_batches.h"

#include <cstddef>
#include <utility>

#include "quorate/dispatch/routing/batch_run.h"
#include "quorate/engine/dispatch_env.h"

namespace quorate::redis {
namespace {

// A run of this size takes no further batch, so that its prefetched keys fit into the CPU's cache.
constexpr size_t kSharedRequests = 48;
constexpr size_t kSharedBytes = size_t{8} * 1024;

}  // namespace

const std::shared_ptr<BatchRun>& TurnBatches::open(DispatchEnv& env, const object::NodeId& peer) {
  if (!runs_.empty()) {
    const BatchRun& last = *runs_.back();
    const bool has_room = last.size() < kSharedRequests && last.encoded().size() < kSharedBytes;
    if (has_room && last.peer() == peer) return runs_.back();
  }
  const auto& run = runs_.emplace_back(std::make_shared<BatchRun>(env));
  // Reserve more than the limits, because the last batch usually exceeds them.
  run->reserve(kSharedRequests * 3 / 2, kSharedBytes * 3 / 2);
  run->set_peer(peer);
  return run;
}

void TurnBatches::start() {
  while (!runs_.empty()) {
    for (const auto& run : std::exchange(runs_, {})) run->start();
  }
}

}  // namespace quorate::redis
