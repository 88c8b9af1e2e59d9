// What a continuous backup needs beyond the commands that a Redis replica gets. Each mark is the
// argument of a PING in the replication stream, which all replicas and older backups ignore.
//
// Thread: values and pure functions.
#pragma once

#include <cstdint>
#include <initializer_list>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace quorate::redis {

// Describes the cluster from which a backup reads (docs/internals/snapshots.md, "Flushes and lost
// disks"). Its text is also stored in the backup:
//
//   "backup-source" data-id flush-ms rule …
struct BackupSource {
  // It stays the same over restarts and failovers, and changes when the cluster has lost its data.
  std::string data_id = {};
  uint64_t flush_ms = 0;                // Unix time of the last FLUSHALL or FLUSHDB, or 0
  std::vector<std::string> rules = {};  // the colocation rules

  std::string text() const;
  // Returns nothing if the text is no such mark.
  static std::optional<BackupSource> parse(std::string_view text);

  friend bool operator==(const BackupSource&, const BackupSource&) = default;
};

// Returns the mark for a command that only Quorate knows, and that a restore must replay.
std::string backup_command_mark(std::initializer_list<std::string_view> command);
// Returns the words of that command, which view `mark`. They are empty if it is no such mark.
std::vector<std::string_view> command_in_backup_mark(std::string_view mark);

}  // namespace quorate::redis
