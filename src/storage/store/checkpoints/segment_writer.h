// SegmentWriter adds the dirty segments of one large collection (segment_rows.h) to the batches of
// a checkpoint, a few in each turn.
//
// The collection may change between turns. Each segment is saved as it is when the writer reaches
// it, which is after the slot's clock was copied. Recovery replays the journal from that clock on,
// over whichever segments have been committed. Thread: the shard's.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/storage/value/collection.h"

#include "storage/store/checkpoints/checkpoint_batch.h"
#include "storage/value/segment_directory.h"

namespace quorate::storage {

class SegmentWriter {
 public:
  // Gives the collection a directory with `new_id` unless it has one.
  SegmentWriter(const object::Key& key, Collection& elements, uint64_t new_id,
                size_t segment_bytes);

  // Whether this is still the collection that is being saved.
  bool is_of(const Collection* elements) const;
  // Adds about `bytes_max` to the batch, which will be the shard's commit number `commit`. Returns
  // true when all segments are saved. REQUIRES: is_of(&elements).
  bool write_some(Collection& elements, size_t bytes_max, uint64_t commit, CheckpointBatch& batch);

 private:
  using Iterator = SegmentDirectory::Segments::iterator;

  Iterator skip_clean(const Collection& elements, Iterator from);
  std::vector<ElementRange> without_growth(const ElementRange& range) const;
  Extent measure_saved(const ElementTree& tree, const ElementRange& range, size_t bytes_max) const;
  std::string end_of_segment(const Collection& elements, Iterator at) const;
  static void release_up_to(SegmentDirectory& directory, Iterator at, const std::string& end,
                            CheckpointBatch& batch);
  Iterator write(Collection& elements, Iterator at, uint64_t commit, CheckpointBatch& batch) const;

  uint64_t id_ = 0;
  size_t segment_bytes_;
  // What is appended to a backlog from now on is left out, or a busy queue would never be done.
  std::optional<ElementRange> growth_;
  std::string next_;   // the start of the next segment
  size_t stride_ = 1;  // segments that are compared at once
};

}  // namespace quorate::storage
