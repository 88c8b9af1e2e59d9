// Finds the points at which the server of a backup has lost keys wholesale. A backup goes on after
// such a loss, so its newest restore point is rarely the one that an operator wants.
//
// Thread: any; the functions are pure.
#pragma once

#include <compare>
#include <cstdint>
#include <set>
#include <string>
#include <vector>

#include "quorate/tools/backup/backup_folder.h"

namespace quorate::redis {

struct DataLoss {
  enum class Cause : uint8_t { flush, lost_disks };

  uint64_t after_ms = 0;  // the last restore point before the loss
  Cause cause = Cause::flush;

  // Such as "FLUSHALL or FLUSHDB after 2026-03-01T14:05:09Z".
  std::string text() const;
  friend auto operator<=>(const DataLoss&, const DataLoss&) = default;
};

// REQUIRES: the generations are in the order of BackupFolder::generations().
std::set<DataLoss> data_losses(const std::vector<BackupGeneration>& generations);

// Fails if a loss precedes the newest restore point, and names the times to choose from.
runtime::Status check_no_loss_before(const RestorePoint& newest,
                                     const std::vector<BackupGeneration>& generations);

}  // namespace quorate::redis
