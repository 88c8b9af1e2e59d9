// histograms_text() renders a node's latency histograms in Prometheus's text format. They are the
// histograms behind LATENCY HISTOGRAM and INFO's percentiles, so commands do no work for them.
//
// Thread: that of the shard that has gathered the statistics.
#pragma once

#include <string>

#include "quorate/commands/admin/info.h"

namespace quorate::redis {

std::string histograms_text(const NodeStats& stats);

}  // namespace quorate::redis
