#include "quorate/tools/backup/backup_listing.h"

#include <algorithm>
#include <cstdint>
#include <fmt/format.h>
#include <iterator>
#include <set>

#include "quorate/runtime/utc_time.h"

namespace quorate::redis {
namespace {

// Two generations overlap for a moment, and then both have the flush.
std::set<uint64_t> seconds_before_flushes(const std::vector<BackupGeneration>& generations) {
  std::set<uint64_t> flushes;
  for (const BackupGeneration& generation : generations) {
    for (const uint64_t after_ms : generation.flushed_after_ms) flushes.insert(after_ms / 1000);
  }
  return flushes;
}

}  // namespace

std::vector<std::string> backup_listing(const std::vector<BackupGeneration>& generations) {
  std::vector<uint64_t> seconds;
  for (const BackupGeneration& generation : generations) {
    for (const RestorePoint& point : generation.index.points) seconds.push_back(point.second());
  }
  std::ranges::sort(seconds);
  std::vector<std::string> lines;
  const auto has_gap = [](uint64_t earlier, uint64_t later) { return later > earlier + 1; };
  for (auto first = seconds.begin(); first != seconds.end();) {
    const auto last =
        std::min(std::adjacent_find(first, seconds.end(), has_gap), seconds.end() - 1);
    lines.push_back(
        fmt::format("{} to {}", runtime::format_utc_time(*first), runtime::format_utc_time(*last)));
    first = last + 1;
  }
  for (const uint64_t second : seconds_before_flushes(generations))
    lines.push_back("FLUSHALL or FLUSHDB after " + runtime::format_utc_time(second));
  for (const BackupGeneration& generation : generations) {
    if (!generation.damage.empty()) lines.push_back("Damage: " + generation.damage);
  }
  return lines;
}

std::string flush_warning(const std::vector<BackupGeneration>& generations,
                          const RestorePoint& point) {
  const auto flushes = seconds_before_flushes(generations);
  const auto later = flushes.lower_bound(point.second());
  if (later == flushes.begin()) return {};
  return fmt::format(
      "Warning: the newest restore point follows a FLUSHALL or FLUSHDB, so it lacks the keys that "
      "were flushed.\n"
      "The last point before that flush: --until {}",
      runtime::format_utc_time(*std::prev(later)));
}

}  // namespace quorate::redis
