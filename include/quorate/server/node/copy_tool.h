// The entry point of `quorate-server --import` and `--compare`, which act as a client of another
// server and of a running Quorate. Thread: the caller's, which is blocked until the end.
#pragma once

#include "quorate/runtime/error.h"
#include "quorate/server/config/config.h"

namespace quorate::server {

// Prints its progress on standard output. REQUIRES: the action is one of those two.
[[nodiscard]] runtime::Status run_copy_tool(const CommandLine& command_line);

}  // namespace quorate::server
