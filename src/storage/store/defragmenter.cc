#include "quorate/storage/store/defragmenter.h"

#include <algorithm>
#include <utility>

#include "quorate/runtime/allocator.h"

namespace quorate::storage {
namespace {

constexpr uint64_t kGapCheckUs = 250'000;
constexpr uint64_t kToleratedGapDivisor = 16;
// The threads of an empty node leave gaps of about this size.
constexpr uint64_t kUnavoidableGapBytes = 4u << 20;

}  // namespace

Defragmenter::Defragmenter(ShardStore& store)
    : store_(store),
      core_(store.core()),
      check_timer_(core_.loop().start_timer(kGapCheckUs, kGapCheckUs, [this] { check(); })) {}

void Defragmenter::check() {
  const uint64_t limit = core_.settings().resident_bytes_max();
  const uint64_t changes = store_.log().changes();
  if (limit == 0 || pass_ || std::exchange(changes_, changes) == changes) return;
  const uint64_t tolerated = limit * store_.shape().shards / kToleratedGapDivisor;
  const uint64_t gap = runtime::allocator_memory().gap_bytes();
  lasting_gap_bytes_ = std::min(lasting_gap_bytes_, gap);
  if (gap < std::max(kUnavoidableGapBytes + tolerated, lasting_gap_bytes_ + tolerated / 4)) return;
  pass_.emplace(core_);
  continue_pass();
}

void Defragmenter::continue_pass() {
  if (pass_->advance([this](const RowKey& place, Entry* entry) { move_if_sparse(place, entry); })) {
    return core_.loop().start_once(pass_timer_, 0, [this] { continue_pass(); });
  }
  pass_.reset();
  lasting_gap_bytes_ = runtime::allocator_memory().gap_bytes();
}

// A transaction may hold a pointer to an entry of a slot in use. An entry has no pointer into
// itself, so the copy of its bytes takes over its value.
void Defragmenter::move_if_sparse(const RowKey& place, Entry* entry) {
  if (core_.has_undo_log() || store_.pins().in_use(place.slot)) return;
  auto* const moved = static_cast<Entry*>(runtime::copy_out_of_sparse_slab(entry));
  if (moved == nullptr) return;
  const object::Key key{moved->key(), place.hash, place.slot, place.db};
  core_.values().forget_expanded(moved);
  runtime::free_into_slab(core_.table().exchange(key, entry, moved).release());
}

}  // namespace quorate::storage
