#include "server/journal_mark.h"

#include <algorithm>
#include <array>
#include <filesystem>
#include <fmt/format.h>

#include "quorate/object/key.h"
#include "quorate/runtime/assert.h"
#include "quorate/runtime/log.h"
#include "quorate/runtime/process.h"

namespace quorate::server {

struct JournalMark::Layout {
  static constexpr size_t kShardsMax = 256;

  object::NodeId node;
  uint64_t generation;
  std::array<uint64_t, kShardsMax> positions;
};

JournalMark::JournalMark(const std::string& directory) {
  const uint64_t name =
      object::key_hash(runtime::boot_id() + std::filesystem::absolute(directory).string(), 0);
  auto memory = runtime::SharedMemory::open(fmt::format("quorate-{:016x}", name), sizeof(Layout));
  if (!memory) {
    spdlog::warn("After a crash this node cannot prove that its volume has lost nothing: {}",
                 memory.error().message);
    return;
  }
  memory_ = *std::move(memory);
  layout_ = static_cast<Layout*>(memory_->address());
}

// A journal that no longer exists was replaced by a checkpoint of a later start, which has run
// elsewhere or with an earlier release.
JournalMark::Proof JournalMark::check(const cluster::NodeIdentity& identity,
                                      const storage::JournalEnds& ends) const {
  if (layout_ == nullptr || layout_->node != identity.node) return Proof::none;
  const auto is_short = [this](const storage::JournalEnd& end) {
    return end.generation == layout_->generation && end.shard < Layout::kShardsMax &&
           end.position < layout_->positions[end.shard];
  };
  const auto is_later = [this](const storage::JournalEnd& end) {
    return end.generation > layout_->generation && end.position != 0;
  };
  if (std::ranges::any_of(ends, is_short)) return Proof::lost_writes;
  return std::ranges::any_of(ends, is_later) ? Proof::none : Proof::intact;
}

void JournalMark::follow(const cluster::NodeIdentity& identity,
                         std::span<storage::ShardStore* const> shards) {
  if (layout_ == nullptr) return;
  QUORATE_ASSERT(shards.size() <= Layout::kShardsMax);
  *layout_ = {identity.node, identity.starts, {}};
  for (storage::ShardStore* const store : shards) {
    store->journal().copy_position_to(layout_->positions[store->shape().shard]);
  }
}

void JournalMark::remove() const {
  if (memory_ != nullptr) memory_->remove();
}

}  // namespace quorate::server
