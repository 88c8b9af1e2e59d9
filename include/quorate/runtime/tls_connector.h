// A TlsConnector opens outgoing connections over TLS.
//
// Without a `trusted_host`, any certificate from a trusted CA is accepted, as Redis does between
// cluster nodes and for replication. With one, the certificate must be valid for the target host or
// for `trusted_host`. The nodes of a Redis Cluster announce IP addresses, but often share a
// certificate for the cluster's name.
//
// With `or_plain`, a failed handshake falls back to a plain-text connection. Thread: the loop's.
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
  // REQUIRES: `plain` and `loop` outlive the connector and its connections.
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
