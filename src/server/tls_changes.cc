#include "server/tls_changes.h"

#include <algorithm>
#include <utility>

#include "quorate/runtime/log.h"
#include "quorate/runtime/words.h"

namespace quorate::server {
namespace {

runtime::Status check_replication_tls(const Config& config) {
  if (!config.tls_replication) return {};
  const auto files = open_files_for_nodes(config.tls);
  if (!files) return std::unexpected(files.error());
  return {};
}

}  // namespace

runtime::Result<runtime::TlsFiles> open_files_for_nodes(runtime::TlsSettings settings) {
  settings.peers = runtime::TlsPeers::yes;
  return runtime::TlsFiles::open(std::move(settings));
}

bool changes_tls(std::span<const redis::Settings::Change> changes) {
  return std::ranges::any_of(changes, [](const auto& change) {
    return runtime::lower_case(change.first).starts_with("tls-");
  });
}

runtime::Status refuse_tls_change(const runtime::Error& reason) {
  spdlog::warn("Keeping the previous TLS settings: {}", reason.message);
  return runtime::fail("Unable to update TLS configuration. Check server logs.");
}

runtime::Status check_outgoing_connections(ConfigStore& store) {
  const Config& config = *store.current();
  if (auto bound = runtime::check_source_address(config.sockets.source_address); !bound)
    return runtime::fail("bind-source-addr: " + bound.error().message);
  if (auto usable = check_replication_tls(config); !usable)
    return runtime::fail("Failed to configure TLS: " + usable.error().message);
  store.add_check([&store](const Config& next, auto changes) -> runtime::Status {
    if (next.sockets != store.current()->sockets) {
      if (auto bound = runtime::check_source_address(next.sockets.source_address); !bound)
        return bound;
    }
    if (!changes_tls(changes) || !next.tls_replication) return {};
    runtime::Status usable = runtime::check_expiry(next.tls);
    if (usable) usable = check_replication_tls(next);
    return usable ? usable : refuse_tls_change(usable.error());
  });
  return {};
}

runtime::Result<std::shared_ptr<NodeTls>> open_node_tls(ConfigStore& store, runtime::Loop& loop) {
  const Config& config = *store.current();
  if (config.tls_cluster == TlsCluster::no) return nullptr;
  auto files = open_files_for_nodes(config.tls);
  if (!files) return runtime::fail("Failed to configure TLS: " + files.error().message);
  auto tls = std::make_shared<NodeTls>(*std::move(files), config.tls_cluster == TlsCluster::prefer);
  // The files are replaced in a task, once it is known that no later check has refused the change.
  store.add_check([&store, &loop, tls](const Config& next, auto changes) -> runtime::Status {
    if (!changes_tls(changes)) return {};
    if (auto valid = runtime::check_expiry(next.tls); !valid)
      return refuse_tls_change(valid.error());
    auto fresh = open_files_for_nodes(next.tls);
    if (!fresh) return refuse_tls_change(fresh.error());
    loop.post([&store, tls, settings = next.tls, fresh = *std::move(fresh)]() mutable {
      if (store.current()->tls == settings) tls->replace(std::move(fresh));
    });
    return {};
  });
  return tls;
}

}  // namespace quorate::server
