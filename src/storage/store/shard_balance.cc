#include "storage/store/shard_balance.h"

#include <algorithm>

#include "quorate/storage/store/memory_shares.h"

namespace quorate::storage {
namespace {

constexpr uint64_t kColdnessValidUs = 100'000;
// A shard publishes the coldness that all but this fraction of its victims exceed. Between shards
// with the same kind of keys, only few victims then move memory, in both directions.
constexpr size_t kHotterVictimsDivisor = 8;
constexpr uint64_t kTakenBackDivisor = 64;

}  // namespace

// The hottest keys are those that were just written and, under LRU, those that were just read. At
// the beginning of a second, these would otherwise seem as old as what was published in the last.
uint64_t ShardBalance::coldness_of(const Entry& victim, const EvictionRank& rank) const {
  const EvictionSettings& eviction = store_.core().settings().eviction;
  const bool was_just_read = eviction.uses_lru() && victim.reused() &&
                             idle_s(eviction, victim.access(), store_.now_ms()) <= 1;
  return rank.is_eligible && !was_just_read ? std::max(rank.score, rank.score + 1) : 0;
}

bool ShardBalance::is_active() const {
  const EvictionPolicy policy = store_.core().settings().eviction.policy;
  return shares_ != nullptr && store_.shape().shards > 1 &&
         policy != EvictionPolicy::allkeys_random && policy != EvictionPolicy::volatile_random;
}

bool ShardBalance::take(uint64_t coldness, uint64_t bytes) {
  const uint64_t even_bytes = store_.core().settings().memory_bytes_max;
  return shares_->take(store_.shape().shard, coldness, bytes, even_bytes);
}

bool ShardBalance::spares(const Entry& victim, const EvictionRank& rank) {
  if (!is_active()) return false;
  note_victim(victim, rank);
  return take(coldness_of(victim, rank), victim.memory_bytes());
}

bool ShardBalance::takes_back() {
  if (!is_active() || !shares_->has_less_than_even(store_.shape().shard)) return false;
  return take(0, store_.core().settings().memory_bytes_max / kTakenBackDivisor + 1);
}

bool ShardBalance::is_outdated() const {
  if (!is_active()) return false;
  const uint64_t node_limit = store_.core().settings().memory_bytes_max * store_.shape().shards;
  return shares_->node_bytes() > node_limit / 2 &&
         store_.core().loop().clock().monotonic_us() >= outdated_us_;
}

void ShardBalance::note_victim(const Entry& victim, const EvictionRank& rank) {
  if (coldnesses_.size() == kVictimsPerPublication) publish();
  coldnesses_.push_back(coldness_of(victim, rank));
}

void ShardBalance::publish() {
  const auto hotter =
      coldnesses_.begin() + static_cast<ptrdiff_t>(coldnesses_.size() / kHotterVictimsDivisor);
  std::ranges::nth_element(coldnesses_, hotter);
  shares_->publish_coldness(store_.shape().shard, coldnesses_.empty() ? 0 : *hotter);
  coldnesses_.clear();
  outdated_us_ = store_.core().loop().clock().monotonic_us() + kColdnessValidUs;
}

}  // namespace quorate::storage
