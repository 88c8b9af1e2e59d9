#include "quorate/storage/store/memory/memory_waiters.h"

#include <utility>

#include "quorate/storage/store/removal/cache_budget.h"
#include "quorate/storage/store/shard_store.h"

#include "storage/store/memory/compression_queue.h"

namespace quorate::storage {
namespace {

constexpr uint64_t kShortageDivisor = 2;
constexpr uint64_t kMemoryWaitUs = 1'000'000;

}  // namespace

bool has_more_dirty_than(const ShardStore& store, uint64_t limit_divisor) {
  const uint64_t limit = store.memory_bytes_max();
  if (limit == 0 || store.core().counters().dirty_bytes() <= limit / limit_divisor) return false;
  // A cache can evict a dirty key as well as a clean one.
  return !is_cache(store.core().settings()) || CacheBudget(store).is_exhausted();
}

bool MemoryWaiters::is_memory_short() const {
  return store_.shape().is_persistent && has_more_dirty_than(store_, kShortageDivisor) &&
         !store_.checkpoint_state().is_failing;
}

bool MemoryWaiters::is_compressor_behind() const {
  const auto& compression = store_.workers().compression;
  return compression != nullptr && compression->pauses_writers();
}

void MemoryWaiters::add(runtime::Task task) {
  if (empty()) wait_ends_us_ = store_.core().loop().clock().monotonic_us() + kMemoryWaitUs;
  tasks_.push_back(std::move(task));
}

// One task runs all waiters, so that none that is added meanwhile can overtake them.
void MemoryWaiters::end_turn() {
  if (empty()) return;
  runtime::Loop& loop = store_.core().loop();
  const bool must_wait = is_memory_short() || is_compressor_behind();
  if (must_wait && loop.clock().monotonic_us() < wait_ends_us_) return;
  loop.post([this] {
    for (runtime::Task& task : std::exchange(tasks_, {})) task();
  });
}

}  // namespace quorate::storage
