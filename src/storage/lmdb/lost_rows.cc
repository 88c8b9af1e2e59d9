#include "storage/lmdb/lost_rows.h"

#include <algorithm>
#include <mutex>
#include <utility>

#include "quorate/object/codec.h"

namespace quorate::storage {
namespace {

constexpr size_t kSuspectsMax = 1024;

}  // namespace

RowKey key_after(const RowKey& key) {
  RowKey next = key;
  if (++next.hash == 0 && ++next.db == 0) ++next.slot;
  return next;
}

RowKey key_before(const RowKey& key) {
  RowKey last = key;
  if (last.hash-- == 0 && last.db-- == 0) --last.slot;
  return last;
}

LostRows::Ranges LostRows::ranges() const {
  const std::shared_lock lock(mutex_);
  return ranges_;
}

void LostRows::set(Ranges ranges) {
  const std::unique_lock lock(mutex_);
  ranges_ = std::move(ranges);
  any_.store(!ranges_.empty(), std::memory_order_release);
}

LostRows::Ranges LostRows::with(Ranges ranges, const Range& more) {
  ranges.push_back(more);
  std::ranges::sort(ranges, {}, &Range::begin);
  Ranges joined;
  for (const Range& range : ranges) {
    if (!joined.empty() && range.begin <= joined.back().end) {
      joined.back().end = std::max(joined.back().end, range.end);
    } else {
      joined.push_back(range);
    }
  }
  return joined;
}

LostRows::Ranges LostRows::without(const Ranges& ranges, uint16_t slot, uint16_t db) {
  const RowKey begin{slot, db, 0};
  const RowKey end = key_after({slot, db, UINT64_MAX});
  Ranges left;
  for (const Range& range : ranges) {
    if (const Range before{range.begin, std::min(range.end, begin)}; before.begin < before.end) {
      left.push_back(before);
    }
    if (const Range after{std::max(range.begin, end), range.end}; after.begin < after.end) {
      left.push_back(after);
    }
  }
  return left;
}

std::optional<RowKey> LostRows::first(const RowKey& from, const RowKey& until) const {
  if (!any()) return std::nullopt;
  const std::shared_lock lock(mutex_);
  const auto range = std::ranges::upper_bound(ranges_, from, {}, &Range::end);
  if (range == ranges_.end() || range->begin >= until) return std::nullopt;
  return std::max(range->begin, from);
}

bool LostRows::contains(const RowKey& key) const { return first(key, key_after(key)).has_value(); }

void LostRows::suspect(const RowKey& key) {
  const std::unique_lock lock(mutex_);
  if (suspects_.size() < kSuspectsMax) suspects_.insert(key);
  suspicious_.store(true, std::memory_order_release);
}

std::set<RowKey> LostRows::take_suspects() {
  if (!suspicious_.load(std::memory_order_acquire)) return {};
  const std::unique_lock lock(mutex_);
  suspicious_ = false;
  return std::exchange(suspects_, {});
}

}  // namespace quorate::storage
