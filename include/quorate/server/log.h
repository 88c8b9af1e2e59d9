// These functions set up spdlog with Redis's line format and levels, writing to standard output or
// a file.
//
// Redis's levels map to spdlog's: debug = trace, verbose = debug, notice = info, warning = warn and
// above. A line looks like "pid:M 22 Nov 2026 13:00:00.123 * text", where the sign (. - * or #)
// shows the level.
//
// Thread: the control thread calls these functions, at startup and on CONFIG SET. Any thread may
// log.
#pragma once

#include <string>

#include "quorate/config/config.h"
#include "quorate/runtime/error.h"

namespace quorate::server {

// An empty `file` means standard output.
runtime::Status set_up_log(const std::string& file, LogLevel level);
void set_log_level(LogLevel level);

}  // namespace quorate::server
