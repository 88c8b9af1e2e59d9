#include "quorate/storage/store/memory/defragmenter.h"

#include <algorithm>

#include "quorate/runtime/allocator.h"

namespace quorate::storage {
namespace {

constexpr uint64_t kGapCheckUs = 250'000;
// The allocator takes 300,000 instructions to sum its statistics, so few changes wait longer.
constexpr uint64_t kChangesPerGapCheck = 16'384, kSkippedChecksMax = 7;
constexpr uint64_t kToleratedGapDivisor = 16;
// A step takes a share of the time since the last one, so that a pass keeps up with long turns.
constexpr uint64_t kStepDivisor = 4, kStepUsMax = 10'000;
// The threads of an empty node leave gaps of about this size.
constexpr uint64_t kUnavoidableGapBytes = 4u << 20;

void* move_block_if_sparse(void* block) {
  void* const moved = runtime::copy_out_of_sparse_slab(block);
  if (moved == nullptr) return block;
  runtime::free_into_slab(block);
  return moved;
}

}  // namespace

Defragmenter::Defragmenter(ShardStore& store)
    : store_(store),
      core_(store.core()),
      check_timer_(core_.loop().start_timer(kGapCheckUs, kGapCheckUs, [this] { check(); })) {}

void Defragmenter::check() {
  const uint64_t limit = core_.settings().resident_bytes_max();
  const StoreStatistics& statistics = core_.statistics();
  const uint64_t changes =
      store_.log().changes() + statistics.loaded_keys + statistics.demoted_keys;
  if (limit == 0 || pass_ || changes == changes_) return;
  if (changes - changes_ < kChangesPerGapCheck && ++skipped_checks_ <= kSkippedChecksMax) return;
  changes_ = changes;
  skipped_checks_ = 0;
  const uint64_t tolerated = limit * store_.shape().shards / kToleratedGapDivisor;
  const uint64_t gap = runtime::allocator_memory().gap_bytes();
  lasting_gap_bytes_ = std::min(lasting_gap_bytes_, gap);
  if (gap < std::max(kUnavoidableGapBytes + tolerated, lasting_gap_bytes_ + tolerated / 4)) return;
  pass_.emplace(core_);
  continue_pass();
}

void Defragmenter::continue_pass() {
  const runtime::Clock& clock = core_.loop().clock();
  const uint64_t began_us = clock.latest_us();
  const uint64_t step_us = std::min((began_us - paused_us_) / kStepDivisor, kStepUsMax);
  while (pass_->advance([this](const RowKey& at, Entry* entry) { move_if_sparse(at, entry); })) {
    paused_us_ = clock.latest_us();
    if (paused_us_ - began_us < step_us) continue;
    return core_.loop().start_once(pass_timer_, 0, [this] { continue_pass(); });
  }
  pass_.reset();
  lasting_gap_bytes_ = runtime::allocator_memory().gap_bytes();
}

// A transaction may hold a pointer to an entry of a slot in use. Neither an entry nor a block has
// a pointer into itself, so the copy of its bytes can take its place.
void Defragmenter::move_if_sparse(const RowKey& place, Entry* entry) {
  if (core_.has_undo_log() || store_.pins().in_use(place.slot)) return;
  Collection* const elements = entry->collection();
  if (elements != nullptr && !core_.table().is_kept(elements))
    elements->move_single_block(&move_block_if_sparse);
  auto* const moved = static_cast<Entry*>(runtime::copy_out_of_sparse_slab(entry));
  if (moved == nullptr) return;
  const object::Key key{moved->key(), place.hash, place.slot, place.db};
  core_.values().forget_expanded(moved);
  runtime::free_into_slab(core_.table().exchange(key, entry, moved).release());
}

}  // namespace quorate::storage
