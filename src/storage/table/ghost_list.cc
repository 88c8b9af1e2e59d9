#include "storage/table/ghost_list.h"

#include <vector>

namespace quorate::storage {
namespace {

constexpr size_t kGhostsMax = 2048;

}  // namespace

void GhostList::add(uint64_t hash, uint64_t bytes, uint64_t cache_bytes) {
  if (!is_sampled(hash)) return;
  remove(hash);
  by_hash_[hash] = ghosts_.insert(ghosts_.end(), {hash, bytes});
  bytes_ += bytes;
  while (bytes_ > cache_bytes / keys_per_sample_) remove(ghosts_.front().hash);
  if (ghosts_.size() <= kGhostsMax) return;
  keys_per_sample_ *= 2;
  for (const Ghost& ghost : std::vector(ghosts_.begin(), ghosts_.end())) {
    if (!is_sampled(ghost.hash)) remove(ghost.hash);
  }
}

uint64_t GhostList::remove(uint64_t hash) {
  const auto found = by_hash_.find(hash);
  if (found == by_hash_.end()) return 0;
  bytes_ -= found->second->bytes;
  ghosts_.erase(found->second);
  by_hash_.erase(found);
  return keys_per_sample_;
}

}  // namespace quorate::storage
