// A SegmentDirectory lists the segments in which a large collection is saved. Each segment is a
// range of elements with rows of its own (segment_rows.h).
//
// The segments divide the order of elements without gaps. Writes do not touch the directory: a
// segment is dirty when the sum of its range in the tree differs from the sum that was saved. A
// cold segment is never dirty, because any access to its range loads it first.
//
// The Collection owns its directory. Thread: the shard's, or the one that loads the collection.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <iterator>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "quorate/object/key.h"
#include "quorate/storage/lmdb/row_store.h"
#include "quorate/storage/value/element_ranges.h"

namespace quorate::storage {

class Collection;

struct SavedSegment {
  std::optional<uint32_t> number;  // identifies its rows; unset until it is first checkpointed
  // Unset if a split has left elements of an earlier range in the row.
  std::optional<ElementSum> sum;
  size_t bytes = 0;     // the size of the row
  uint64_t commit = 0;  // the row is on disk once the shard's commit count reaches this
  uint64_t load = 0;    // the number of the shard's load that last made it resident
  bool cold = false;
};

struct SegmentDirectory {
  using Segments = std::map<std::string, SavedSegment, std::less<>>;

  uint64_t id = 0;  // a random number of kSegmentIdBits bits
  RowKey row;       // the row of the collection's key
  std::string name;
  Collection* collection = nullptr;
  Segments segments;  // keyed by start bound; the first bound is empty
  std::vector<uint32_t> free_numbers;
  uint32_t next_number = 0;
  size_t cold_bytes = 0;
  object::CausalContext cold_dots;  // span_of_dots() of all segments that have been cold

  object::Key key() const { return {name, row.hash, row.slot, row.db}; }
  std::string start_of(Segments::const_iterator at) const {
    return at == segments.end() ? std::string() : at->first;
  }
  ElementRange range_of(Segments::const_iterator at) const {
    return {at->first, start_of(std::next(at))};
  }
  size_t memory_bytes() const {
    constexpr size_t kBytesPerSegment = 160;
    return segments.size() * kBytesPerSegment;
  }
};

}  // namespace quorate::storage
