// NodeTls provides the TLS context for connections between nodes (`tls-cluster`). Each side
// verifies the other's certificate. Thread: any.
#pragma once

#include <memory>
#include <mutex>
#include <utility>

#include "quorate/runtime/log.h"
#include "quorate/runtime/tls.h"
#include "quorate/runtime/tls_connector.h"
#include "quorate/runtime/uv_loop.h"

namespace quorate::server {

class NodeTls {
 public:
  // `or_plain` also allows plaintext connections with nodes that do not use TLS.
  NodeTls(runtime::TlsFiles files, bool or_plain) : or_plain_(or_plain), files_(std::move(files)) {}

  bool or_plain() const { return or_plain_; }
  // Uses other files for new connections.
  void replace(runtime::TlsFiles files) {
    const std::lock_guard lock(mutex_);
    files_ = std::move(files);
  }
  // Returns the current context. The lock is cheap, because this is called once per peer
  // connection.
  runtime::TlsContext context() {
    const std::lock_guard lock(mutex_);
    return files_.context([](const runtime::Error& error) {
      spdlog::warn("New TLS files cannot be used between nodes: {}", error.message);
    });
  }

 private:
  const bool or_plain_;
  std::mutex mutex_;
  runtime::TlsFiles files_;
};

// Returns a connector that uses TLS. REQUIRES: `loop` outlives it.
inline std::unique_ptr<runtime::Connector> connector_over(std::shared_ptr<NodeTls> tls,
                                                          runtime::UvLoop& loop) {
  const bool or_plain = tls->or_plain();
  return std::make_unique<runtime::TlsConnector>(
      loop, loop, [tls = std::move(tls)] { return tls->context(); }, or_plain);
}

}  // namespace quorate::server
