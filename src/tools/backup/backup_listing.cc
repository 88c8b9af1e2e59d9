#include "quorate/tools/backup/backup_listing.h"

#include <algorithm>
#include <cstdint>
#include <fmt/format.h>

#include "quorate/runtime/utc_time.h"

#include "tools/backup/data_losses.h"

namespace quorate::redis {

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
  for (const DataLoss& loss : data_losses(generations)) lines.push_back(loss.text());
  for (const BackupGeneration& generation : generations) {
    if (!generation.damage.empty()) lines.push_back("Damage: " + generation.damage);
  }
  return lines;
}

}  // namespace quorate::redis
