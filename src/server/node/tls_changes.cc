#include "server/node/tls_changes.h"

#include <algorithm>
#include <utility>

#include "quorate/runtime/log.h"

#include "server/config/config_values.h"

namespace quorate::server {
namespace {

runtime::Result<runtime::TlsFiles> open_files_for_nodes(runtime::TlsSettings settings) {
  settings.peers = runtime::TlsPeers::yes;
  return runtime::TlsFiles::open(std::move(settings));
}

}  // namespace

bool changes_tls(std::span<const redis::Settings::Change> changes) {
  return std::ranges::any_of(
      changes, [](const auto& change) { return lower_case(change.first).starts_with("tls-"); });
}

runtime::Status refuse_tls_change(const runtime::Error& reason) {
  spdlog::warn("Keeping the previous TLS settings: {}", reason.message);
  return runtime::fail("Unable to update TLS configuration. Check server logs.");
}

runtime::Result<std::shared_ptr<NodeTls>> open_node_tls(ConfigStore& store, runtime::Loop& loop) {
  const Config& config = *store.current();
  if (config.tls_cluster == TlsCluster::no) return nullptr;
  if (config.tls.cert_file.empty()) {
    spdlog::warn("Nodes talk to each other in plain text: there is no tls-cert-file");
    return nullptr;
  }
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
