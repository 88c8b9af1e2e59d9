// Listeners: where a node can be reached, by clients and by other nodes.
//
// Clients come in at `port`, `tls-port` and `sentinel-port` of every address of `bind` (one with a
// '-' before it may be missing) and at `unixsocket`; other nodes at the cluster port of the same
// addresses. A node that was never asked to be in a cluster serves without that port if it is not
// to be had. Errors: open() says what cannot be listened on. Thread: that of the loop.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "quorate/runtime/error.h"
#include "quorate/runtime/uv_loop.h"
#include "quorate/server/config/config.h"

namespace quorate::server {

class Listeners {
 public:
  using Accept = std::function<void(int descriptor)>;

  explicit Listeners(runtime::UvLoop& loop) : loop_(loop) {}

  runtime::Status open_for_clients(const Config& config, const Accept& accept,
                                   const Accept& accept_at_sentinel);
  // After those for clients, and closed with them. A port that is taken only makes a warning.
  void open_for_http(const Config& config, const Accept& accept);
  // At another port than before, or at none. An error changes nothing.
  runtime::Status open_for_tls(const Config& config, const Accept& accept);
  // `wanted`: the node is in a cluster, or is to be.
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
  std::ptrdiff_t for_clients_ = 0;  // the first ones
};

}  // namespace quorate::server
