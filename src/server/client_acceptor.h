// ClientAcceptor accepts the connections of Redis and HTTP clients. It enforces `maxclients` and
// protected mode, has TLS handshakes done by the TlsAcceptor, assigns client ids, and hands the
// connections to the shards in rotation.
//
// Thread: the control thread. The counters may be used from any thread.
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <vector>

#include "quorate/config/config.h"
#include "quorate/engine/server_control.h"
#include "quorate/runtime/random.h"
#include "quorate/runtime/tls.h"
#include "quorate/runtime/uv_loop.h"

#include "server/listeners.h"
#include "server/shard_thread.h"
#include "server/tls_acceptor.h"

namespace quorate::server {

class ClientAcceptor {
 public:
  // All arguments must outlive this. `shards` may be filled later, but before listen().
  ClientAcceptor(runtime::UvLoop& loop, runtime::Random& random, ConfigStore& config,
                 Listeners& listeners, const ShardThreads& shards, redis::ServerControl& control)
      : loop_(loop),
        config_(config),
        listeners_(listeners),
        shards_(shards),
        control_(control),
        next_client_(1 + random.below(kFirstClientIdMax)) {}

  // Opens all ports for clients. From then on a CONFIG SET of a tls-* directive takes effect at
  // once, or is refused.
  runtime::Status listen(const Config& config);
  // Aborts the handshakes that are under way, and joins their thread.
  void stop_handshakes() { tls_acceptor_.reset(); }

  // Internal clients get their ids here, too.
  uint64_t next_client_id() { return next_client_++; }

  redis::ConnectionStats stats() const {
    return {connected_.load(), received_.load(), rejected_.load(), max_clients_.load()};
  }
  const std::atomic<uint64_t>& connected() const { return connected_; }
  void count_closed() { connected_.fetch_sub(1, std::memory_order_relaxed); }
  // Sets the limit that stats() reports.
  void set_max_clients(uint64_t clients) { max_clients_ = clients; }

 private:
  // Each start of a node counts its clients from a random number, so that an ID names one client in
  // the whole cluster. The IDs stay below 2^53, beyond which JavaScript and Lua lose digits.
  static constexpr uint64_t kFirstClientIdMax = uint64_t{1} << 52;

  // Counts the connection, or refuses it and returns false.
  bool admit(int descriptor, bool by_tls);
  void accept(int descriptor);
  // With `or_plain` the client may also begin in plain text.
  void accept_tls(int descriptor, bool or_plain = false);
  void accept_http(int descriptor);
  // Reloads the certificates if their files have changed. REQUIRES: tls_files_.
  const runtime::TlsContext& tls_context();
  void open_session(runtime::AcceptedSocket socket);
  // Reads the certificates and listens on `tls-port`.
  runtime::Status prepare_tls(const Config& config);

  runtime::UvLoop& loop_;
  ConfigStore& config_;
  Listeners& listeners_;
  const ShardThreads& shards_;
  redis::ServerControl& control_;
  std::optional<runtime::TlsFiles> tls_files_;  // no value if there is no `tls-port`
  std::unique_ptr<TlsAcceptor> tls_acceptor_;
  size_t next_shard_ = 0;
  uint64_t next_client_;
  std::atomic<uint64_t> connected_{0}, received_{0}, rejected_{0}, max_clients_{0};
};

}  // namespace quorate::server
