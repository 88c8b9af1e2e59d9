// This file defines the on-disk format of a journal segment: file names, segment headers and batch
// headers.
//
// The segment header's layout and checksum are the same in every format version, so a newer version
// can be distinguished from damage. All numbers are little-endian. A batch's checksum also covers
// generation and shard, so stale blocks of another journal that appear in a file after a crash are
// rejected. Thread: any, but create_segment() blocks on the disk. See docs/internals/storage.md.
#pragma once

#include <compare>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/runtime/error.h"
#include "quorate/runtime/files.h"
#include "quorate/storage/journal/journal.h"

namespace quorate::storage {

inline constexpr size_t kSegmentHeaderBytes = 64;
// Versions 5 to 10 were released and are read without conversion. Version 10 has no records of
// elections, 9 also has no composite types,
// 8 also has no metadata of writes that may conflict, 7 also has no ranges or segment rows, 6 also
// has no commit records, and a store with version 5 also has no compressed rows.
inline constexpr uint32_t kPlainRowsVersion = 5;
// Version 2 was released too. It has only strings, and spreads every database over all slots
// (spread_databases.h). Versions 1, 3 and 4 were never released.
inline constexpr uint32_t kSpreadDatabasesVersion = 2;

struct SegmentName {
  uint64_t generation = 0;
  uint32_t shard = 0;
  uint64_t start = 0;
  auto operator<=>(const SegmentName&) const = default;
};

std::string format_segment_name(const SegmentName& name);
inline std::string segment_path(const std::string& directory, const SegmentName& name) {
  return directory + "/" + format_segment_name(name);
}
// Returns nullopt for a file that is not a segment.
std::optional<SegmentName> parse_segment_name(std::string_view file_name);
// The directory's segments in the order of recovery: by generation, shard, start.
runtime::Result<std::vector<SegmentName>> list_segments(runtime::FileSystem& files,
                                                        const std::string& directory);
// Durably removes the batches of a journal from the position `end.start` on, where one begins.
runtime::Status cut_journal(runtime::FileSystem& files, const std::string& directory,
                            const SegmentName& end);

struct SegmentHeader {
  SegmentName name;
  uint32_t shards = 0;
  uint64_t synced = 0;  // the newest synced position when the segment was created
  uint64_t needed = 0;  // a checkpoint covers everything below this position
  uint32_t version = kJournalVersion;
};

constexpr bool is_known_version(uint32_t version) {
  return (version >= kPlainRowsVersion && version <= kJournalVersion) ||
         version == kSpreadDatabasesVersion;
}

// `out` has room for kSegmentHeaderBytes.
void encode_segment_header(const SegmentHeader& header, char* out);
// Returns nothing if the header is damaged.
std::optional<SegmentHeader> parse_segment_header(std::string_view bytes);

// It is stored as it is in memory, after the magic and the checksum.
struct BatchHeader {
  uint64_t payload_bytes = 0;
  uint64_t position = 0;
  // The end of the previous batch. It equals `position` except after a change of segment.
  uint64_t previous_end = 0;
  uint64_t synced = 0;  // the newest synced position when the batch was written

  uint64_t end() const { return position + kBatchHeaderBytes + payload_bytes; }
};

// The part of a batch's checksum that is the same for all batches of one (generation, shard).
uint32_t batch_checksum_seed(uint64_t generation, uint32_t shard);
// Writes the header and checksum for a payload that is already at batch + kBatchHeaderBytes.
void seal_batch(const BatchHeader& header, uint32_t checksum_seed, char* batch);
// Parses the first kBatchHeaderBytes of `bytes`. Returns nullopt if the magic is missing or the
// fields contradict each other. Does not verify the checksum.
std::optional<BatchHeader> parse_batch_header(std::string_view bytes);
// Verifies the checksum of `batch`, which includes header and payload.
bool batch_is_intact(std::string_view batch, uint32_t checksum_seed);
// Returns the offset of the first batch magic, or npos.
size_t find_batch_magic(std::string_view bytes);

// Creates a segment of `file_bytes` whose name and header are durable. On failure, it tries to
// remove the partial file.
runtime::Result<Segment> create_segment(runtime::FileSystem& files, const std::string& directory,
                                        const SegmentHeader& header, uint64_t file_bytes);

}  // namespace quorate::storage
