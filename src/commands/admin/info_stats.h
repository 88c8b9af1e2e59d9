// Writes the sections Stats and Databases of INFO. Thread: any shard's.
#pragma once

#include "quorate/commands/admin/info.h"
#include "quorate/commands/admin/info_section.h"

namespace quorate::redis {

void write_stats(const NodeStats& stats, InfoSection& out);
void write_databases(const NodeStats& stats, InfoSection& out);

}  // namespace quorate::redis
