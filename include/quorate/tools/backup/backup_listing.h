// Describes the times to which a backup can be restored, for --list-backup and --verify-backup.
//
// Thread: any; the functions are pure.
#pragma once

#include <string>
#include <vector>

#include "quorate/tools/backup/backup_folder.h"

namespace quorate::redis {

// Returns a line for each run of seconds that all have a restore point, oldest first, and then one
// for each flush, each loss of the server's data, and each damage.
std::vector<std::string> backup_listing(const std::vector<BackupGeneration>& generations);

}  // namespace quorate::redis
