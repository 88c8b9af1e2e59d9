// These functions apply the directives that protect connections, at the start and in CONFIG SET.
// They refuse a protection that cannot be given.
//
// Thread: the control thread.
#pragma once

#include <memory>
#include <span>

#include "quorate/config/config.h"
#include "quorate/membership/node_tls.h"
#include "quorate/runtime/error.h"
#include "quorate/runtime/loop.h"

namespace quorate::server {

// Opens the files for connections on which the other side must have a trusted certificate.
runtime::Result<runtime::TlsFiles> open_files_for_nodes(runtime::TlsSettings settings);

bool changes_tls(std::span<const redis::Settings::Change> changes);
// Logs the reason, and returns the error that Redis gives the client.
runtime::Status refuse_tls_change(const runtime::Error& reason);

// Returns an error if `bind-source-addr` or `tls-replication` cannot be obeyed, and makes CONFIG
// SET refuse such values from then on. Call it before a check with side effects is added to
// `store`.
runtime::Status check_outgoing_connections(ConfigStore& store);

// Returns the TLS of the connections between nodes, which follows CONFIG SET from then on, or null
// if they use plain text. REQUIRES: `loop` is that of the control thread, and lives as long as
// `store`.
runtime::Result<std::shared_ptr<NodeTls>> open_node_tls(ConfigStore& store, runtime::Loop& loop);

}  // namespace quorate::server
