// PeerAcceptor: where connections of other nodes come in, before it is known whose they are.
//
// All lanes arrive at one port. The door shakes hands with nodes that come by TLS, looks at the
// hello without taking it and hands the socket to gossip, on this thread, or to the shard that the
// hello asks for. What is no hello is gossip's, whose handshake says what is wrong with it. Who
// says nothing is let go after a while, and of those who have not said anything yet there are a
// bounded number. Thread: that of the loop.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>

#include "quorate/cluster/peer_handshake.h"
#include "quorate/runtime/uv_loop.h"

#include "server/membership/node_tls.h"

namespace quorate::server {

class PeerAcceptor {
 public:
  struct Ways {
    std::function<void(runtime::AcceptedSocket socket)> gossip;
    // Of data and bulk.
    std::function<void(const cluster::LaneRequest& lane, runtime::AcceptedSocket socket)> shard;
  };

  // `tls`: null if nodes talk in plain text.
  PeerAcceptor(runtime::UvLoop& loop, std::shared_ptr<NodeTls> tls, Ways ways)
      : loop_(loop), tls_(std::move(tls)), ways_(std::move(ways)) {}

  // Takes an accepted socket.
  void take(int descriptor);

 private:
  struct Look {
    std::unique_ptr<runtime::PendingPeek> peek;
    std::unique_ptr<runtime::PendingHandshake> handshake;
  };

  void looked(uint64_t id, runtime::Result<int> descriptor, const cluster::LaneRequest& request,
              bool by_tls);
  void shake_hands(uint64_t id, int descriptor);
  void let_in(runtime::AcceptedSocket socket, const cluster::LaneRequest& request);

  runtime::UvLoop& loop_;
  const std::shared_ptr<NodeTls> tls_;
  const Ways ways_;
  std::map<uint64_t, Look> looks_;  // in their order
  uint64_t looked_ = 0;
};

}  // namespace quorate::server
