// Describes the times to which a backup can be restored, for --list-backup and --verify-backup.
//
// Thread: any; the functions are pure.
#pragma once

#include <string>
#include <vector>

#include "quorate/tools/backup/backup_folder.h"

namespace quorate::redis {

// Returns a line for each run of seconds that all have a restore point, oldest first, and then one
// for each flush and each damage.
std::vector<std::string> backup_listing(const std::vector<BackupGeneration>& generations);
// Returns the warning for a restore to that point, or nothing if no flush precedes it.
std::string flush_warning(const std::vector<BackupGeneration>& generations,
                          const RestorePoint& point);

}  // namespace quorate::redis
