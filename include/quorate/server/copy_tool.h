// The entry point of the tools of quorate-server, such as --import and --backup, which act as
// clients of running servers. Thread: the caller's, which is blocked until the end.
#pragma once

#include "quorate/config/config.h"
#include "quorate/runtime/error.h"

namespace quorate::server {

// Prints its progress on standard output. REQUIRES: the action is that of a tool.
[[nodiscard]] runtime::Status run_copy_tool(const CommandLine& command_line);

}  // namespace quorate::server
