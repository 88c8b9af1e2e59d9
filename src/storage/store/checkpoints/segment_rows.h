// These functions encode and decode the rows of a large collection (docs/internals/storage.md,
// "Large collections").
//
// The key's own row is the *head*, which has the entry and the id of its segments. Each segment has
// a *descriptor* row with its range and, optionally, its element count and digest, and a *data* row
// with its blocks. Their row keys consist of the id and the segment's number, in slots from
// object::kSlots on. They thus lie after the rows of all keys, and have the same checksums and
// repair.
//
// After every transaction, the descriptors cover the whole order of elements without gaps. A new
// collection's head is written last. Segments that no head refers to are erased.
//
// Thread: any. Errors: a malformed or missing row fails with kDamaged.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/runtime/error.h"
#include "quorate/storage/lmdb/row_store.h"
#include "quorate/storage/value/collection.h"

#include "storage/value/segment_directory.h"

namespace quorate::storage {

inline constexpr unsigned kSegmentIdBits = 56;

RowKey segment_data_key(const SegmentDirectory& directory, uint32_t number);
RowKey segment_descriptor_key(const SegmentDirectory& directory, uint32_t number);

struct SegmentHead {
  uint64_t id = 0;
  uint64_t shown_digest = 0;     // Collection::digest()
  uint64_t versions_digest = 0;  // ElementTree::sum()
};
// The payload of the entry in a head row. REQUIRES: the collection has a directory.
std::string encode_segment_head(const Collection& elements);
// Returns nothing unless the entry is that of a head row.
std::optional<SegmentHead> segment_head_of(const EntryState& state);
bool is_head_row(std::string_view row);

// `dots`: see span_of_dots(). Only a segment of a list or stream, which may stay on disk, needs
// them.
std::string encode_segment_descriptor(const SegmentDirectory& directory,
                                      SegmentDirectory::Segments::const_iterator segment,
                                      const object::CausalContext& dots);
// For each actor, all dots from the lowest to the highest that a version in the range has.
object::CausalContext span_of_dots(const ElementTree& tree, const ElementRange& range);
// Widens the spans so that they include those of `other`.
void widen_spans(object::CausalContext& spans, const object::CausalContext& other);

// Appends the data row with the elements of these ranges, and returns their sum.
ElementSum append_segment_data(const ElementTree& tree, std::span<const ElementRange> ranges,
                               RowBytes& out);
// The blocks of a data row of ordered elements; none if it is malformed or has another sum.
std::vector<OwnedBlock> decode_segment_data(std::string_view row, const ElementSum& sum);

// Reads the collection of a head row, which must come from the same transaction. The middle of a
// backlog of more than `resident_bytes_max` stays cold.
runtime::Result<std::unique_ptr<Collection>> load_segments(RowStore::ReadTransaction& rows,
                                                           const RowKey& row, const RowEntry& head,
                                                           const CollectionContext& context,
                                                           uint64_t resident_bytes_max);

// Erases the segments of these slots that no head names, in bounded transactions. REQUIRES: the
// slots ascend, and no checkpoint is in the middle of one of them.
runtime::Status erase_unused_segments(RowStore& store, std::span<const uint16_t> slots);

}  // namespace quorate::storage
