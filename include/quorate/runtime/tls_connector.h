// TlsConnector: outgoing connections over TLS.
//
// Without a `trusted_host` any certificate of the authorities is accepted, as between nodes and
// for replication in Redis. With one, the certificate must be for the host that is connected to or
// for `trusted_host`: the nodes of a Redis Cluster announce IP addresses, but often share a
// certificate for the cluster's name.
//
// With `or_plain` a node that does not speak TLS is connected to in plain text. Thread: that of the
// loop.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <utility>

#include "quorate/runtime/connector.h"
#include "quorate/runtime/tls.h"

namespace quorate::runtime {

class TlsConnector final : public Connector {
 public:
  // REQUIRES: both outlive it, and it all that it connects.
  TlsConnector(Connector& plain, Loop& loop, std::function<TlsContext()> context, bool or_plain,
               std::string trusted_host = {})
      : plain_(plain),
        loop_(loop),
        context_(std::move(context)),
        or_plain_(or_plain),
        trusted_host_(std::move(trusted_host)) {}

  std::unique_ptr<PendingConnection> connect_tcp(const std::string& host, uint16_t port,
                                                 uint64_t timeout_us,
                                                 ConnectHandler on_done) override;

 private:
  class Attempt;

  Connector& plain_;
  Loop& loop_;
  const std::function<TlsContext()> context_;
  const bool or_plain_;
  const std::string trusted_host_;
};

}  // namespace quorate::runtime
