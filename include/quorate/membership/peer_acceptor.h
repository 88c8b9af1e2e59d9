// PeerAcceptor dispatches incoming peer connections to the thread that handles their lane.
//
// All lanes share one port. The acceptor performs the TLS handshake if the peer uses TLS, peeks at
// the hello without consuming it, and passes the socket either to gossip, on this thread, or to the
// shard that the hello names. Anything that is not a hello goes to gossip, whose handshake reports
// the error. Silent connections are closed after a timeout, and their number is bounded.
//
// Thread: the thread of the loop.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>

#include "quorate/cluster/peer_handshake.h"
#include "quorate/membership/node_tls.h"
#include "quorate/runtime/uv_loop.h"

namespace quorate::server {

class PeerAcceptor {
 public:
  struct Handlers {
    std::function<void(runtime::AcceptedSocket socket)> gossip;
    // Receives the connections of the data and bulk lanes.
    std::function<void(const cluster::LaneRequest& lane, runtime::AcceptedSocket socket)> shard;
  };

  // `tls` is null if nodes communicate in plaintext.
  PeerAcceptor(runtime::UvLoop& loop, std::shared_ptr<NodeTls> tls, Handlers handlers)
      : loop_(loop), tls_(std::move(tls)), handlers_(std::move(handlers)) {}

  // Takes ownership of an accepted socket.
  void take(int descriptor);

 private:
  struct Pending {
    std::unique_ptr<runtime::PendingPeek> peek;
    std::unique_ptr<runtime::PendingHandshake> handshake;
  };

  void on_peeked(uint64_t id, runtime::Result<int> descriptor, const cluster::LaneRequest& request,
                 bool by_tls);
  void tls_handshake(uint64_t id, int descriptor);
  void dispatch(runtime::AcceptedSocket socket, const cluster::LaneRequest& request);

  runtime::UvLoop& loop_;
  const std::shared_ptr<NodeTls> tls_;
  const Handlers handlers_;
  std::map<uint64_t, Pending> pending_;  // in order of arrival
  uint64_t last_id_ = 0;
};

}  // namespace quorate::server
