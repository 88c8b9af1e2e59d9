// This file implements the operations on all segment files of a directory.
#include <algorithm>
#include <array>
#include <map>
#include <ranges>

#include "quorate/storage/journal/journal.h"

#include "storage/journal/journal_segment.h"

namespace quorate::storage {
namespace {

constexpr size_t kEmptySegmentBytesMax = 4096;

runtime::Status for_each_segment_file(runtime::FileSystem& files, const std::string& directory,
                                      runtime::Status (*change)(runtime::File&)) {
  const auto names = list_segments(files, directory);
  if (!names) return std::unexpected(names.error());
  for (const SegmentName& name : *names) {
    const auto file = files.open(segment_path(directory, name), runtime::OpenMode::read_write);
    if (!file) return std::unexpected(file.error());
    if (auto changed = change(**file); !changed) return changed;
  }
  return {};
}

// Whether the segment certainly has no batch. Only a small file is examined.
bool is_empty_segment(runtime::FileSystem& files, const std::string& path) {
  const auto file = files.open(path, runtime::OpenMode::read_only);
  if (!file) return false;
  std::array<char, kEmptySegmentBytesMax + 1> bytes{};
  const auto read = (*file)->read_at(0, bytes);
  return read && *read <= kEmptySegmentBytesMax &&
         std::all_of(bytes.begin() + kSegmentHeaderBytes, bytes.end(),
                     [](char c) { return c == 0; });
}

// Each start on a full disk leaves such a generation. The newest stays, because it records the
// number of shards.
runtime::Status remove_empty_generations(runtime::FileSystem& files, const std::string& directory) {
  const auto names = list_segments(files, directory);
  if (!names) return std::unexpected(names.error());
  std::map<uint64_t, bool> is_empty;
  for (const SegmentName& name : *names) {
    bool& so_far = is_empty.try_emplace(name.generation, true).first->second;
    so_far = so_far && name.start == 0 && is_empty_segment(files, segment_path(directory, name));
  }
  for (const auto& [generation, has_no_batch] : is_empty) {
    if (!has_no_batch || generation == names->back().generation) continue;
    if (auto removed = remove_journals(files, directory, generation, generation + 1); !removed) {
      return removed;
    }
  }
  return {};
}

}  // namespace

runtime::Status sync_journals(runtime::FileSystem& files, const std::string& directory) {
  return for_each_segment_file(files, directory,
                               [](runtime::File& file) { return file.sync_data(); });
}

// Recovery reads a segment only up to the same offset.
runtime::Status trim_journals(runtime::FileSystem& files, const std::string& directory) {
  if (auto removed = remove_empty_generations(files, directory); !removed) return removed;
  return for_each_segment_file(files, directory, [](runtime::File& file) -> runtime::Status {
    const auto end = file.written_end();
    if (!end) return std::unexpected(end.error());
    return file.truncate(*end);
  });
}

// Later segments go first, because their headers would make the cut look like damage.
runtime::Status cut_journal(runtime::FileSystem& files, const std::string& directory,
                            const SegmentName& end) {
  const auto names = list_segments(files, directory);
  if (!names) return std::unexpected(names.error());
  for (const SegmentName& name : std::views::reverse(*names)) {
    if (name.generation != end.generation || name.shard != end.shard) continue;
    const std::string path = segment_path(directory, name);
    if (name.start > end.start) {
      if (auto done = files.remove(path); !done) return done;
      if (auto done = files.sync_directory(directory); !done) return done;
      continue;
    }
    const auto file = files.open(path, runtime::OpenMode::read_write);
    if (!file) return std::unexpected(file.error());
    if (auto done = (*file)->truncate(kSegmentHeaderBytes + end.start - name.start); !done)
      return done;
    return (*file)->sync_data();
  }
  return {};
}

runtime::Status remove_journals(runtime::FileSystem& files, const std::string& directory,
                                uint64_t first, uint64_t end) {
  auto names = list_segments(files, directory);
  if (!names) return std::unexpected(std::move(names.error()));
  for (const SegmentName& name : *names) {
    if (name.generation < first) continue;
    if (name.generation >= end) break;
    if (auto done = files.remove(segment_path(directory, name)); !done) return done;
    if (auto done = files.sync_directory(directory); !done) return done;
  }
  return {};
}

}  // namespace quorate::storage
