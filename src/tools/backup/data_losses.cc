#include "tools/backup/data_losses.h"

#include <fmt/format.h>
#include <ranges>
#include <string_view>

#include "quorate/runtime/utc_time.h"

namespace quorate::redis {
namespace {

using LossCause = DataLoss::Cause;

std::string_view name_of_loss(LossCause cause) {
  return cause == LossCause::flush ? "FLUSHALL or FLUSHDB" : "Loss of the server's data";
}

// Adds the losses between two consecutive generations. Those that overlap have none, because the
// earlier one has seen all that happened.
void add_losses_in_gap(const BackupGeneration& earlier, const BackupGeneration& later,
                       std::set<DataLoss>& losses) {
  const uint64_t from_ms = earlier.index.points.back().time_ms;
  const uint64_t until_ms = later.index.points.front().time_ms;
  if (from_ms >= until_ms) return;
  if (later.flushed_after_ms.contains(0)) losses.insert({from_ms, LossCause::flush});
  for (const auto& [after_ms, source] : later.sources) {
    if (source.flush_ms >= from_ms && source.flush_ms <= until_ms)
      losses.insert({from_ms, LossCause::flush});
  }
  bool is_lost = false;
  if (!earlier.sources.empty() && !later.sources.empty()) {
    is_lost = earlier.sources.rbegin()->second.data_id != later.sources.begin()->second.data_id;
  } else {
    // Release 0.14.0 has not recorded the identity of the data, so an empty base is the only sign.
    is_lost = later.has_empty_base && !losses.contains({from_ms, LossCause::flush});
  }
  if (is_lost) losses.insert({from_ms, LossCause::lost_disks});
}

void add_losses_within(const BackupGeneration& generation, std::set<DataLoss>& losses) {
  for (const uint64_t after_ms : generation.flushed_after_ms) {
    if (after_ms != 0) losses.insert({after_ms, LossCause::flush});
  }
  const BackupSource* before = nullptr;
  for (const auto& [after_ms, source] : generation.sources) {
    if (before != nullptr && before->data_id != source.data_id)
      losses.insert({after_ms, LossCause::lost_disks});
    before = &source;
  }
}

}  // namespace

std::string DataLoss::text() const {
  return fmt::format("{} after {}", name_of_loss(cause), runtime::format_utc_time(after_ms / 1000));
}

std::set<DataLoss> data_losses(const std::vector<BackupGeneration>& generations) {
  std::set<DataLoss> losses;
  const BackupGeneration* earlier = nullptr;
  for (const BackupGeneration& generation : generations) {
    if (generation.index.points.empty()) continue;
    add_losses_within(generation, losses);
    if (earlier != nullptr) add_losses_in_gap(*earlier, generation, losses);
    earlier = &generation;
  }
  return losses;
}

runtime::Status check_no_loss_before(const RestorePoint& newest,
                                     const std::vector<BackupGeneration>& generations) {
  constexpr size_t kNamedMax = 5;
  std::set<DataLoss> losses = data_losses(generations);
  losses.erase(losses.lower_bound({.after_ms = newest.time_ms}), losses.end());
  if (losses.empty()) return {};
  std::string text =
      "The newest restore point follows a loss of keys, so choose a time. The server is unchanged.";
  for (const DataLoss& loss : losses | std::views::reverse | std::views::take(kNamedMax)) {
    text += fmt::format("\n{}. The last point before it: --until {}", name_of_loss(loss.cause),
                        runtime::format_utc_time(loss.after_ms / 1000));
  }
  if (losses.size() > kNamedMax) text += "\n--list-backup shows the earlier losses.";
  return runtime::fail(text + "\nThe newest point, which may lack those keys: --until " +
                       runtime::format_utc_time(newest.second()));
}

}  // namespace quorate::redis
