// log_banner() writes the first lines of a running node's log. Thread: the control thread.
#pragma once

#include <cstdint>

#include "quorate/config/config.h"
#include "quorate/engine/server_control.h"

namespace quorate::server {

struct StartFacts {
  uint32_t epoch = 0;
  uint64_t replayed_records = 0;
  bool admits_any_node = false;  // Other nodes need no password or secret.
};

void log_banner(const redis::ServerInfo& info, const Config& config, const StartFacts& facts);
// `starts` includes this one.
void report_start(const redis::ServerInfo& info, uint64_t starts, bool has_stopped_cleanly);

}  // namespace quorate::server
