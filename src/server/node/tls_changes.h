// These functions apply CONFIG SET of the TLS directives, for clients and for other nodes.
// Thread: the control thread.
#pragma once

#include <memory>
#include <span>

#include "quorate/runtime/error.h"
#include "quorate/runtime/loop.h"
#include "quorate/server/config/config.h"

#include "server/membership/node_tls.h"

namespace quorate::server {

bool changes_tls(std::span<const redis::Settings::Change> changes);
// Logs the reason, and returns the error that Redis gives the client.
runtime::Status refuse_tls_change(const runtime::Error& reason);

// Returns the TLS of the connections between nodes, which follows CONFIG SET from then on, or null
// if they use plain text. REQUIRES: `loop` is that of the control thread, and lives as long as
// `store`.
runtime::Result<std::shared_ptr<NodeTls>> open_node_tls(ConfigStore& store, runtime::Loop& loop);

}  // namespace quorate::server
