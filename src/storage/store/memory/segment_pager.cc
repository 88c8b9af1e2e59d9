#include "storage/store/memory/segment_pager.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "quorate/runtime/log.h"
#include "quorate/runtime/mutants.h"

#include "storage/store/checkpoints/checkpointer.h"
#include "storage/store/checkpoints/segment_rows.h"

namespace quorate::storage {
namespace {

// The number of segments to read ahead in each direction, after a miss and after a hit in the
// cache.
constexpr size_t kAheadAtFirst = 1, kAheadInSequence = 16;
constexpr size_t kAheadRowsMax = 64;
// The segments of this many recent loads stay in memory, because consumers are still reading them.
constexpr uint64_t kRecentLoads = 32;
// The budget of a turn. Passing a cold segment costs 1, and checking a resident one kResidentCost.
constexpr size_t kReleaseBudget = 4096, kResidentCost = 64;
constexpr size_t kBacklogsUnpruned = 64;

}  // namespace

// ---- reading

std::vector<OwnedBlock> SegmentPager::read(const ColdLeaf& leaf) {
  SegmentDirectory& directory = *leaf.directory;
  const auto segment = directory.segments.find(leaf.from);
  const RowKey key = segment_data_key(directory, segment->second.number.value_or(0));
  // The sum shows whether the row has been rewritten since it was read ahead.
  const auto ahead = ahead_.extract(key);
  std::vector<OwnedBlock> blocks;
  if (ahead && ahead.mapped()) blocks = decode_segment_data(*ahead.mapped(), leaf.sum);
  read_ahead(directory, segment, ahead ? kAheadInSequence : kAheadAtFirst);
  if (!blocks.empty()) return blocks;

  ++core_.statistics().segments_waited_for;
  const ColdResult row = store_.cold_reader().read_blocking(key);
  if (row.kind == ColdResult::Kind::found) blocks = decode_segment_data(row.row, leaf.sum);
  if (!blocks.empty()) return blocks;
  if (row.kind == ColdResult::Kind::failed) throw UnreadableSegment(row.error.message);
  const std::string reason =
      "a segment of a collection in slot " + std::to_string(directory.row.slot) + " is damaged";
  if (!store_.damage().is_damaged(directory.row.slot))
    spdlog::error("A key cannot be read: {}", reason);
  store_.damage().note_damaged_row(directory.row.slot);
  throw UnreadableSegment(reason);
}

void SegmentPager::read_ahead(SegmentDirectory& directory, Iterator from, size_t segments) {
  std::vector<RowKey> wanted;
  const auto want = [&](auto at, auto end) {
    for (size_t left = segments; left > 0 && at != end && at->second.cold; --left, ++at) {
      const RowKey key = segment_data_key(directory, at->second.number.value_or(0));
      if (ahead_.try_emplace(key).second) wanted.push_back(key);
    }
  };
  want(std::next(from), directory.segments.end());
  // A scan leaves cold segments behind it, which it does not need again.
  const bool goes_on = segments == kAheadInSequence && !wanted.empty();
  if (!goes_on) want(std::make_reverse_iterator(from), directory.segments.rend());
  if (wanted.empty()) return;
  ahead_order_.insert(ahead_order_.end(), wanted.begin(), wanted.end());
  for (; ahead_order_.size() > kAheadRowsMax; ahead_order_.pop_front()) {
    ahead_.erase(ahead_order_.front());
  }
  store_.cold_reader().read(std::move(wanted), core_.loop(), [this](std::vector<ColdResult> rows) {
    for (ColdResult& row : rows) {
      const auto at = ahead_.find(row.key);
      if (at != ahead_.end()) at->second = std::move(row.row);
    }
  });
}

void SegmentPager::load(const ColdLeaf& leaf) {
  SegmentDirectory& directory = *leaf.directory;
  std::vector<OwnedBlock> blocks = read(leaf);
  auto& [from, segment] = *directory.segments.find(leaf.from);
  segment.cold = false;
  segment.load = ++loads_;
  directory.cold_bytes -= segment.bytes;
  ++core_.statistics().segments_loaded;
  const auto make_resident = [&] { directory.collection->make_resident(from, std::move(blocks)); };
  Entry* const entry = store_.find(directory.key());
  const bool is_in_table = entry != nullptr && entry->collection() == directory.collection;
  if (is_in_table) {
    core_.resize(directory.key(), entry, make_resident);
  } else {
    make_resident();
  }
}

void SegmentPager::unsegment(const object::Key& key, Entry* entry) {
  Collection& elements = *entry->collection();
  for (const auto& [from, segment] : elements.segments()->segments) {
    if (segment.cold) static_cast<void>(elements.tree().place_of(from));
  }
  core_.resize(key, entry, [&elements] { elements.set_segments(nullptr); });
}

// ---- releasing

Entry* SegmentPager::entry_of(const Backlogs::value_type& backlog) const {
  const auto& [row, name] = backlog;
  Entry* const entry = store_.find({name, row.hash, row.slot, row.db});
  const Collection* const elements = entry == nullptr ? nullptr : entry->collection();
  return elements != nullptr && elements->segments() != nullptr ? entry : nullptr;
}

void SegmentPager::note(const Collection& elements) {
  const SegmentDirectory* const directory = elements.segments();
  if (directory == nullptr || !Collection::backlog_of(elements.type())) return;
  if (backlogs_.size() > 2 * pruned_size_ + kBacklogsUnpruned) {
    std::erase_if(backlogs_, [this](const auto& backlog) { return entry_of(backlog) == nullptr; });
    pruned_size_ = backlogs_.size();
  }
  backlogs_[directory->row] = directory->name;
  rests_ = false;
}

uint64_t SegmentPager::release(uint64_t bytes) {
  const uint64_t events = store_.workers().checkpointer->commits() + loads_;
  if (backlogs_.empty() || (rests_ && events == round_events_)) return 0;
  rests_ = false;
  uint64_t freed = 0;
  for (size_t budget = kReleaseBudget; budget > 0 && freed < bytes;) {
    const auto backlog = backlogs_.lower_bound(hand_);
    if (backlog == backlogs_.end()) {
      hand_ = {};
      hand_bound_.clear();
      rests_ = !std::exchange(round_is_fruitful_, false) && events == round_events_;
      round_events_ = events;
      if (rests_) return freed;
      continue;
    }
    budget -= std::min(budget, kResidentCost);
    if (std::exchange(hand_, backlog->first) != backlog->first) hand_bound_.clear();
    Entry* const entry = entry_of(*backlog);
    if (entry == nullptr) {
      backlogs_.erase(backlog);
    } else {
      freed += release_of(entry, bytes - freed, budget);
    }
  }
  if (freed < bytes) core_.loop().post([] {});  // continues in another turn
  return freed;
}

// Moves the hand through one collection, and on to the next at its end. Returns the bytes freed.
size_t SegmentPager::release_of(Entry* entry, uint64_t bytes, size_t& budget) {
  const Collection& elements = *entry->collection();
  auto& segments = elements.segments()->segments;
  const auto range = Collection::backlog_of(elements.type());
  const bool may_release = range && elements.shadows() == 0;
  const RangeSums backlog = may_release ? sums_of(elements.tree(), *range) : RangeSums{};
  size_t freed = 0;
  for (auto at = segments.lower_bound(hand_bound_); may_release && at != segments.end(); ++at) {
    if (budget == 0 || freed >= bytes) {
      hand_bound_ = at->first;
      return freed;
    }
    budget -= std::min(budget, at->second.cold ? 1 : kResidentCost);
    if (at->second.cold || !make_cold(entry, at, backlog)) continue;
    freed += at->second.bytes;
    round_is_fruitful_ = true;
  }
  const auto next = backlogs_.upper_bound(hand_);
  hand_ = next != backlogs_.end() ? next->first : RowKey{UINT16_MAX, 0, 0};
  hand_bound_.clear();
  return freed;
}

bool SegmentPager::make_cold(Entry* entry, Iterator at, const RangeSums& backlog) {
  Collection& elements = *entry->collection();
  SegmentDirectory& directory = *elements.segments();
  SavedSegment& segment = at->second;
  const bool is_recent = segment.load != 0 && segment.load + kRecentLoads > loads_;
  const bool on_disk = segment.commit <= store_.workers().checkpointer->commits() ||
                       runtime::mutant(runtime::Mutant::segment_cold_before_commit);
  if (!segment.sum || segment.sum->count == 0 || is_recent || !on_disk) return false;
  const ElementRange range = directory.range_of(at);
  const RangeSums sums = sums_of(elements.tree(), range);
  const bool in_middle =
      sums.begin.count > backlog.begin.count && sums.end.count < backlog.end.count;
  if (!in_middle || sums.inside() != *segment.sum) return false;
  widen_spans(directory.cold_dots, span_of_dots(elements.tree(), range));
  core_.resize(directory.key(), entry,
               [&] { elements.make_cold({range.from, range.until, *segment.sum, &directory}); });
  segment.cold = true;
  directory.cold_bytes += segment.bytes;
  ++core_.statistics().segments_released;
  return true;
}

}  // namespace quorate::storage
