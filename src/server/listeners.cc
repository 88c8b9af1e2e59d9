#include "server/listeners.h"

#include <cerrno>

#include "quorate/runtime/log.h"

#include "server/settings_of.h"

namespace quorate::server {

runtime::Status Listeners::open_for_clients(const Config& config, const Accept& accept,
                                            const Accept& accept_at_sentinel) {
  if (config.port != 0) {
    if (auto status = listen_on(config, config.port, accept, listeners_); !status) return status;
  }
  if (config.sentinel_port != 0) {
    if (auto status = listen_on(config, config.sentinel_port, accept_at_sentinel, listeners_);
        !status)
      return status;
  }
  if (!config.unixsocket.empty()) {
    auto listener = loop_.listen_unix(config.unixsocket, static_cast<int>(config.tcp_backlog),
                                      {config.unixsocketperm, config.unixsocketgroup}, accept);
    if (!listener) return std::unexpected(listener.error());
    listeners_.push_back(std::move(*listener));
  }
  if (listeners_.empty() && with_tls_.empty())
    return runtime::fail("the configuration has no port, tls-port or unixsocket to listen on");
  for_clients_ = std::ssize(listeners_);
  return {};
}

void Listeners::open_for_http(const Config& config, const Accept& accept) {
  const auto status = listen_on(config, config.http_port, accept, listeners_);
  for_clients_ = std::ssize(listeners_);
  if (status) return spdlog::info("Listening for HTTP on port {}", config.http_port);
  spdlog::warn("No metrics, health checks and page, set http-port: {}", status.error().message);
}

runtime::Status Listeners::open_for_tls(const Config& config, const Accept& accept) {
  if (config.tls_port == tls_port_) return {};
  Open open;
  if (config.tls_port != 0) {
    if (auto status = listen_on(config, config.tls_port, accept, open); !status) return status;
  }
  with_tls_ = std::move(open);
  tls_port_ = config.tls_port;
  return {};
}

runtime::Status Listeners::open_for_nodes(const Config& config, bool wanted, const Accept& accept) {
  const uint16_t port = peer_port(config);
  runtime::Status status = runtime::fail("port + 10000 is none");
  if (port != 0) status = listen_on(config, port, accept, listeners_);
  if (status) {
    spdlog::info("Listening for nodes on port {}", port);
    return {};
  }
  if (wanted || config.cluster_port != 0 || !config.cluster_seeds.empty()) {
    return runtime::fail("cluster-port: " + status.error().message);
  }
  spdlog::warn("No other node can join this one, set cluster-port: {}", status.error().message);
  return {};
}

runtime::Status Listeners::listen_on(const Config& config, uint16_t port, const Accept& accept,
                                     Open& open) {
  for (std::string address : config.bind) {
    const bool optional = address.starts_with('-');
    if (optional) address.erase(0, 1);
    auto listener = loop_.listen_tcp(address, port, static_cast<int>(config.tcp_backlog), accept);
    if (listener) {
      open.push_back(std::move(*listener));
      continue;
    }
    const int code = listener.error().errno_value;
    const bool unavailable = code == EADDRNOTAVAIL || code == EAFNOSUPPORT;
    if (!optional || !unavailable) return std::unexpected(listener.error());
  }
  return {};
}

}  // namespace quorate::server
