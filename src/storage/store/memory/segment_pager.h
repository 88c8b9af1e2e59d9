// SegmentPager pages the middle of a shard's long lists and streams (backlogs) out of memory and
// back in (docs/internals/storage.md, "A backlog larger than memory").
//
// When memory is short, a clock hand releases segments that are saved and unchanged. A command that
// needs a cold segment loads it synchronously. Each load starts a read-ahead of the cold
// neighbours, so a consumer that goes through the backlog finds them in a small cache, and the
// shard blocks on the disk only for a random access. Thread: the shard's. Errors: a segment that
// cannot be read throws UnreadableSegment.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "quorate/storage/store/shard_store.h"

#include "storage/value/segment_directory.h"

namespace quorate::storage {

class SegmentPager final : public ColdLeafReader {
 public:
  explicit SegmentPager(ShardStore& store) : store_(store), core_(store.core()) {}

  std::vector<OwnedBlock> read(const ColdLeaf& leaf) override;
  void load(const ColdLeaf& leaf) override;

  // Must be called when a collection gets a segment directory, or is loaded with one.
  void note(const Collection& elements);
  // Loads all cold segments and drops the directory, so that the collection can be one row.
  void unsegment(const object::Key& key, Entry* entry);
  // Releases about this many bytes, within the budget of a turn. Returns the bytes released.
  uint64_t release(uint64_t bytes);

 private:
  using Iterator = SegmentDirectory::Segments::iterator;
  using Backlogs = std::map<RowKey, std::string>;  // with the names of their keys

  Entry* entry_of(const Backlogs::value_type& backlog) const;
  void read_ahead(SegmentDirectory& directory, Iterator from, size_t segments);
  size_t release_of(Entry* entry, uint64_t bytes, size_t& budget);
  bool make_cold(Entry* entry, Iterator segment, const RangeSums& backlog);

  ShardStore& store_;
  StoreCore& core_;
  Backlogs backlogs_;  // may include keys that no longer exist
  size_t pruned_size_ = 0;

  std::map<RowKey, std::optional<std::string>> ahead_;  // data rows; nothing while being read
  std::deque<RowKey> ahead_order_;
  uint64_t loads_ = 0;

  RowKey hand_;
  std::string hand_bound_;
  uint64_t round_events_ = 0;  // commits and loads when the hand last began a round
  bool round_is_fruitful_ = false, rests_ = false;
};

}  // namespace quorate::storage
