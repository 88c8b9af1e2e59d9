// Listeners owns the listening sockets of a node, for clients and for other nodes.
//
// Clients connect to `port`, `tls-port` and `sentinel-port` on every address of `bind`, and to
// `unixsocket`. An address with a leading '-' may be unavailable. Other nodes connect to the
// cluster port on the same addresses. A node that was never configured for a cluster runs without
// that port if it cannot get it.
//
// Errors: the open functions say what cannot be listened on. Thread: the loop's.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "quorate/config/config.h"
#include "quorate/runtime/error.h"
#include "quorate/runtime/uv_loop.h"

namespace quorate::server {

class Listeners {
 public:
  using Accept = std::function<void(int descriptor)>;

  explicit Listeners(runtime::UvLoop& loop) : loop_(loop) {}

  runtime::Status open_for_clients(const Config& config, const Accept& accept,
                                   const Accept& accept_at_sentinel);
  // REQUIRES: open_for_nodes() was not called. The HTTP port is closed with those for clients. If
  // it is in use, that only causes a warning.
  void open_for_http(const Config& config, const Accept& accept);
  // Moves the TLS listeners to the configured port, or closes them if it is 0. An error changes
  // nothing.
  runtime::Status open_for_tls(const Config& config, const Accept& accept);
  // `wanted` says that the node is a member of a cluster, which makes a failure an error.
  runtime::Status open_for_nodes(const Config& config, bool wanted, const Accept& accept);
  void close() {
    listeners_.clear();
    with_tls_.clear();
  }
  void close_for_clients() {
    with_tls_.clear();
    listeners_.erase(listeners_.begin(), listeners_.begin() + for_clients_);
    for_clients_ = 0;
  }

 private:
  using Open = std::vector<std::unique_ptr<runtime::Listener>>;
  runtime::Status listen_on(const Config& config, uint16_t port, const Accept& accept, Open& open);

  runtime::UvLoop& loop_;
  Open listeners_, with_tls_;
  uint16_t tls_port_ = 0;
  std::ptrdiff_t for_clients_ = 0;  // so many at the start of listeners_ are for clients
};

}  // namespace quorate::server
