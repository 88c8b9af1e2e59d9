#include "quorate/storage/store/removal/memory_shares.h"

#include <algorithm>

namespace quorate::storage {
namespace {

// The use is published in such steps, so that the shards seldom write to the same cache line.
constexpr uint64_t kPublishedStepBytes = 64u << 10;
// These are in even parts. A shard keeps the first, and counts as having room beyond the second.
constexpr double kShareMin = 0.25, kUnusedShareMin = 1.0 / 16;

}  // namespace

void PublishedBytes::publish(unsigned shard, uint64_t bytes) {
  std::atomic<uint64_t>& published = shards_[shard].bytes;
  if (bytes / kPublishedStepBytes == published / kPublishedStepBytes) return;
  sum_.fetch_add(bytes - published.exchange(bytes), std::memory_order_relaxed);
}

uint64_t PoolShares::limit(unsigned shard, uint64_t even_bytes, bool is_cache) const {
  if (shards_.size() == 1) return even_bytes;
  const uint64_t all = even_bytes * shards_.size();
  const uint64_t left_by_others = all - std::min(all, used_.sum() - used_.of(shard));
  const double share = is_cache ? shards_[shard].share.load() : 1;
  const auto share_bytes = static_cast<uint64_t>(share * static_cast<double>(even_bytes));
  // A limit of 0 would mean that there is none.
  return std::max({share_bytes, left_by_others, std::min<uint64_t>(even_bytes, 1)});
}

void PoolShares::publish_coldness(unsigned shard, uint64_t coldness) {
  shards_[shard].coldness.store(coldness, std::memory_order_relaxed);
}

// A share that is not used goes first, whatever the coldness. Its shard has had no victim yet, and
// takes the memory back if its victims turn out to be the hotter ones.
bool PoolShares::take(unsigned shard, uint64_t coldness, uint64_t bytes, uint64_t even_bytes) {
  Shard& own = shards_[shard];
  const auto in_parts = [even_bytes](uint64_t amount) {
    return static_cast<double>(amount) / static_cast<double>(even_bytes);
  };
  Shard* giver = nullptr;
  for (size_t number = 0; number < shards_.size(); ++number) {
    Shard& other = shards_[number];
    if (&other == &own || other.share - in_parts(bytes) < kShareMin) continue;
    if (other.share - in_parts(used_.of(number)) > kUnusedShareMin) {
      giver = &other;
      break;
    }
    if (other.coldness > (giver == nullptr ? coldness : giver->coldness.load())) giver = &other;
  }
  if (giver == nullptr) return false;
  giver->share -= in_parts(bytes);
  own.share += in_parts(bytes);
  return true;
}

DiskDebts::Passed DiskDebts::pass_on(unsigned shard, uint64_t coldness, uint64_t bytes,
                                     uint64_t bytes_max) {
  Shard* taker = nullptr;
  for (Shard& other : shards_) {
    if (&other == &shards_[shard]) continue;
    if (other.coldness > (taker == nullptr ? coldness : taker->coldness.load())) taker = &other;
  }
  if (taker == nullptr) return Passed::no;
  if (taker->bytes >= bytes_max) return Passed::later;
  taker->bytes += bytes;
  return Passed::yes;
}

}  // namespace quorate::storage
