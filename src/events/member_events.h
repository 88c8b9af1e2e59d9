// These functions derive events from two successive views of the cluster.
//
// A node reports its own joining and leaving. What a node cannot report about itself, all members
// observe. They wait for different times, and then record only what the log still lacks.
// Thread: any; the functions are pure.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "quorate/cluster/cluster_view.h"
#include "quorate/events/event_log.h"

namespace quorate::server {

std::vector<runtime::Event> member_events(const cluster::ClusterView& before,
                                          const cluster::ClusterView& view, uint64_t now_ms);
// Returns the event as it is to be recorded, or nothing if another member has reported it.
std::optional<runtime::Event> unless_reported(runtime::Event event, const EventLog& log);

}  // namespace quorate::server
