#include "quorate/storage/store/checkpoints/disk_budget.h"

#include <algorithm>

#include "quorate/storage/store/removal/cache_budget.h"

namespace quorate::storage {
namespace {

constexpr uint64_t kJournalDivisor = 10, kJournalBytesMin = 1u << 20;
constexpr uint64_t kSegmentsPerJournal = 8;
// This part of the file system stays spare. Small rows take up to three times their size, so one
// checkpoint can exceed the budget before eviction has caught up.
constexpr uint64_t kSpareDivisor = 5, kSpareBytesMax = uint64_t{4} << 30;
// The journal may take this part of the space that the rows do not use yet.
constexpr uint64_t kUnusedDivisor = 4;
constexpr uint64_t kBatchesPerBudget = 64;
constexpr uint64_t kUnlimitedBytes = uint64_t{1} << 60;

uint64_t total_of(const StoreSettings& settings, const RowStore::Statistics& rows,
                  uint64_t journal_bytes) {
  uint64_t total = kUnlimitedBytes;
  if (rows.free_bytes) {
    total = rows.file_bytes + journal_bytes + *rows.free_bytes;
    total -= std::min(total / kSpareDivisor, kSpareBytesMax);
  }
  const bool is_limited = evicts(settings) && settings.disk_bytes_max != 0;
  return is_limited ? std::min(total, settings.disk_bytes_max) : total;
}

}  // namespace

DiskBudget::DiskBudget(const StoreSettings& settings, unsigned shards,
                       const RowStore::Statistics& rows, uint64_t journal_bytes)
    : shards_(shards),
      used_bytes_(rows.used_bytes),
      file_bytes_(rows.file_bytes),
      total_bytes_(total_of(settings, rows, journal_bytes * shards)),
      row_bytes_(total_bytes_ - total_bytes_ / kJournalDivisor),
      segment_bytes_(total_bytes_ / kJournalDivisor / shards) {
  // A cache in memory needs no preallocated space that is large compared with its keys.
  if (is_cache(settings)) segment_bytes_ = std::min(segment_bytes_, settings.memory_bytes_max);
  segment_bytes_ = std::max(segment_bytes_, kJournalBytesMin) / kSegmentsPerJournal;
}

uint64_t DiskBudget::journal_bytes() const {
  const uint64_t unused = total_bytes_ - std::min(total_bytes_, file_bytes_);
  const uint64_t of_node = std::max(total_bytes_ / kJournalDivisor, unused / kUnusedDivisor);
  return std::max(of_node / shards_, kJournalBytesMin);
}

uint64_t DiskBudget::batch_bytes() const { return total_bytes_ / kBatchesPerBudget; }

double DiskBudget::eviction_ratio() const {
  constexpr double kBegin = 0.9, kRatioMax = 2;
  const double fill = static_cast<double>(used_bytes_) / static_cast<double>(row_bytes_ + 1);
  return std::clamp((fill - kBegin) / (1 - kBegin), 0.0, 1.0) * kRatioMax;
}

}  // namespace quorate::storage
