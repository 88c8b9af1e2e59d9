// Connections between simulated nodes over TLS, as tls-cluster makes them: with the product's own
// stream around the simulator's.
//
// What OpenSSL draws is another each time, but as long: a seed gives the same history again.
// Thread: that of the loop.
#pragma once

#include <functional>
#include <memory>
#include <vector>

#include "quorate/cluster/peer_handshake.h"
#include "quorate/runtime/connector.h"
#include "quorate/runtime/loop.h"
#include "quorate/runtime/stream.h"

namespace quorate::sim {

// REQUIRES: both outlive it.
std::unique_ptr<runtime::Connector> connector_over_tls(runtime::Connector& plain,
                                                       runtime::Loop& loop);

// The accepting side: finds out which lane a connection is of.
class TlsAcceptor {
 public:
  using Accept = std::function<void(cluster::PeerLane lane, std::unique_ptr<runtime::Stream>)>;

  TlsAcceptor(runtime::Loop& loop, Accept on_accept);
  ~TlsAcceptor();
  TlsAcceptor(const TlsAcceptor&) = delete;
  TlsAcceptor& operator=(const TlsAcceptor&) = delete;

  void take(std::unique_ptr<runtime::Stream> stream);

 private:
  class Guest;
  void let_in(Guest& guest);

  runtime::Loop& loop_;
  const Accept on_accept_;
  std::vector<std::unique_ptr<Guest>> guests_;
};

}  // namespace quorate::sim
