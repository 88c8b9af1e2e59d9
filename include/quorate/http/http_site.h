// HttpSite: what a node serves at `http-port`: health checks, metrics and a page
// (docs/operating/monitoring.md).
//
// It only reads. All but the health checks is as protected as the port for clients: by the users
// and their permissions, by protected mode, and by TLS. Thread: that of the engine.
#pragma once

#include <memory>

#include "quorate/runtime/stream.h"

namespace quorate::redis {

class ShardEngine;

class HttpSite {
 public:
  // What the configuration says of a connection.
  struct Guards {
    bool needs_tls = false;
    bool protected_mode = true;
    bool is_local = false;  // it comes from this machine
  };

  // REQUIRES: the engine outlives it, and has no turn afterwards.
  static std::unique_ptr<HttpSite> make(ShardEngine& engine);
  virtual ~HttpSite() = default;

  virtual void accept(std::unique_ptr<runtime::Stream> stream, Guards guards) = 0;
};

}  // namespace quorate::redis
