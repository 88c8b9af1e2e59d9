#include "storage/store/removal/shard_balance.h"

#include <algorithm>

#include "quorate/storage/store/removal/memory_shares.h"

namespace quorate::storage {
namespace {

constexpr uint64_t kColdnessValidUs = 100'000;
// A shard publishes the coldness that all but this fraction of its victims exceed. Between shards
// with the same kind of keys, only few victims then move memory, in both directions.
constexpr size_t kHotterVictimsDivisor = 8;
constexpr uint64_t kTakenBackDivisor = 64;

}  // namespace

uint64_t published_coldness(std::span<uint64_t> coldnesses) {
  if (coldnesses.empty()) return 0;
  const auto hotter =
      coldnesses.begin() + static_cast<ptrdiff_t>(coldnesses.size() / kHotterVictimsDivisor);
  std::ranges::nth_element(coldnesses, hotter);
  return *hotter;
}

bool has_comparable_ranks(EvictionPolicy policy) {
  return policy != EvictionPolicy::allkeys_random && policy != EvictionPolicy::volatile_random;
}

// The hottest keys are those that were just written and, under LRU, those that were just read. At
// the beginning of a second, these would otherwise seem as old as what was published in the last.
uint64_t ShardBalance::coldness_of(const Entry& victim, const EvictionRank& rank) const {
  const EvictionSettings& eviction = pool_.eviction();
  const bool was_just_read = eviction.uses_lru() && victim.reused() &&
                             idle_s(eviction, victim.access(), store_.now_ms()) <= 1;
  return was_just_read ? 0 : rank.coldness();
}

bool ShardBalance::is_active() const {
  return shares_ != nullptr && has_comparable_ranks(pool_.eviction().policy);
}

bool ShardBalance::take(uint64_t coldness, uint64_t bytes) {
  return shares_->take(store_.shape().shard, coldness, bytes, pool_.even_bytes());
}

bool ShardBalance::spares(const Entry& victim, const EvictionRank& rank) {
  if (!is_active()) return false;
  note_victim(victim, rank);
  return take(coldness_of(victim, rank), victim.memory_bytes());
}

bool ShardBalance::takes_back() {
  if (!is_active() || !shares_->has_less_than_even(store_.shape().shard)) return false;
  return take(0, pool_.even_bytes() / kTakenBackDivisor + 1);
}

bool ShardBalance::is_outdated() const {
  if (!is_active()) return false;
  return shares_->used().sum() > pool_.node_bytes_max() / 2 &&
         store_.core().loop().clock().monotonic_us() >= outdated_us_;
}

void ShardBalance::note_victim(const Entry& victim, const EvictionRank& rank) {
  if (coldnesses_.size() == kVictimsPerPublication) publish();
  coldnesses_.push_back(coldness_of(victim, rank));
}

void ShardBalance::publish() {
  shares_->publish_coldness(store_.shape().shard,
                            published_coldness({coldnesses_.data(), coldnesses_.size()}));
  coldnesses_.clear();
  outdated_us_ = store_.core().loop().clock().monotonic_us() + kColdnessValidUs;
}

}  // namespace quorate::storage
