// These functions run `quorate-server --backup` and `--restore`, and print their progress on
// standard output. Thread: the caller's, which is blocked until the end.
#pragma once

#include "quorate/config/config.h"
#include "quorate/runtime/error.h"

namespace quorate::server {

// Runs until SIGINT or SIGTERM.
[[nodiscard]] runtime::Status run_backup(const CommandLine& command_line);
[[nodiscard]] runtime::Status run_restore(const CommandLine& command_line);
// Runs --list-backup or --verify-backup. It fails if the backup is empty or damaged.
[[nodiscard]] runtime::Status inspect_backup(const CommandLine& command_line);

}  // namespace quorate::server
