// HttpSite is the HTTP server at `http-port`. It serves health checks, Prometheus metrics and the
// status page (docs/operating/monitoring.md).
//
// No request changes any data. Everything except the health checks has the same protection as the
// client port: ACL users, protected mode and TLS. Thread: the engine's shard thread.
#pragma once

#include <functional>
#include <memory>

#include "quorate/runtime/loop.h"
#include "quorate/runtime/stream.h"

namespace quorate::redis {

class ShardEngine;

class HttpSite {
 public:
  // The settings and the peer's location, which decide whether a connection may be served.
  struct Guards {
    bool needs_tls = false;
    bool protected_mode = true;
    bool is_local = false;  // The peer is on this machine.
  };

  // REQUIRES: the engine outlives the site, and runs no turn after the site is destroyed.
  static std::unique_ptr<HttpSite> make(ShardEngine& engine);
  // Returns a site that has only /healthz and /readyz, for a process without an engine. It ignores
  // the guards. REQUIRES: the loop outlives the site, and runs no turn after the site is destroyed.
  static std::unique_ptr<HttpSite> make_health_checks(runtime::Loop& loop,
                                                      std::function<bool()> is_ready);
  virtual ~HttpSite() = default;

  // Takes ownership of a new connection, serves one request on it and closes it.
  virtual void accept(std::unique_ptr<runtime::Stream> stream, Guards guards) = 0;
};

}  // namespace quorate::redis
