// The entry points of quorate-server --backup and --restore (docs/operating/backups.md).
//
// Thread: that of the loop, which must run until `done` has been called. File I/O blocks it.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "quorate/tools/backup/backup_folder.h"
#include "quorate/tools/import/import_tool.h"

namespace quorate::redis {

struct BackupJob {
  runtime::Loop& loop;
  BackupFolder folder;
  ServerAccess source;
  uint64_t base_every_s = 0, keep_s = 0;
  std::function<void(const std::string& line)> say;
  std::function<void()> on_restore_point = [] {};  // called after each one has been stored
};

// Keeps a continuous backup, and reconnects whenever that is necessary. It ends successfully after
// the returned function was called. It fails if the folder cannot be written, or if the server
// refuses backups before the first restore point.
std::function<void()> keep_backup(const BackupJob& job, ImportDone done);

// A restore replays the backup in a staging node, which is the job's source, so that the target
// gets only the resulting keys.
struct RestoreJob {
  ImportJob copying;
  runtime::FileSystem& files;
  std::string staging_dump = {};        // the file that SAVE writes on the staging node
  uint64_t upload_id = 0;               // random, and at most INT64_MAX
  std::vector<std::string> rules = {};  // the colocation rules of the backup
};

// Checks that the target can be reached and accepts the restore. It changes no key.
void check_restore_target(const RestoreJob& job, ImportDone done);
// Waits for the staging node to load. It then copies the keys that match the job's pattern, or
// without a pattern replaces all keys and functions of the target with DYN.LOAD, and adds the
// colocation rules that the target lacks. With the pattern "*" it also creates the search indexes
// that the target lacks.
void restore_keys(const RestoreJob& job, ImportDone done);
// Prints how many keys restore_keys() would write and replace. It only reads from the target.
void preview_restore(const RestoreJob& job, ImportDone done);

}  // namespace quorate::redis
