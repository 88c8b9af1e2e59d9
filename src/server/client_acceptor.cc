#include "server/client_acceptor.h"

#include <span>
#include <string_view>
#include <utility>

#include "quorate/config/access.h"
#include "quorate/runtime/assert.h"
#include "quorate/runtime/log.h"

#include "server/tls_changes.h"

namespace quorate::server {

runtime::Status ClientAcceptor::listen(const Config& config) {
  if (auto ready = prepare_tls(config); !ready) {
    return runtime::fail("Failed to configure TLS: " + ready.error().message);
  }
  config_.add_check([this](const Config& next, std::span<const redis::Settings::Change> changes) {
    if (!changes_tls(changes)) return runtime::Status();
    auto ready = next.tls_port == 0 ? runtime::Status() : runtime::check_expiry(next.tls);
    if (ready) ready = prepare_tls(next);
    return ready ? ready : refuse_tls_change(ready.error());
  });
  auto open = listeners_.open_for_clients(
      config, [this](int socket) { accept(socket); },
      [this](int socket) {
        if (tls_files_) {
          accept_tls(socket, !serves_only_tls(*config_.current()));
        } else {
          accept(socket);
        }
      });
  if (!open || config.http_port == 0) return open;
  listeners_.open_for_http(config, [this](int socket) { accept_http(socket); });
  return {};
}

bool ClientAcceptor::admit(int descriptor, bool by_tls) {
  received_.fetch_add(1, std::memory_order_relaxed);
  if (const auto refusal = refusal_of_client(*config_.current(), connected_, descriptor)) {
    rejected_.fetch_add(1, std::memory_order_relaxed);
    runtime::refuse_socket(descriptor, by_tls ? std::string_view() : *refusal);
    return false;
  }
  connected_.fetch_add(1, std::memory_order_relaxed);
  return true;
}

void ClientAcceptor::accept(int descriptor) {
  if (admit(descriptor, false)) open_session({descriptor, nullptr});
}

const runtime::TlsContext& ClientAcceptor::tls_context() {
  QUORATE_ASSERT(tls_files_.has_value());
  return tls_files_->context([](const runtime::Error& error) {
    spdlog::warn("New TLS files cannot be used; keeping the previous ones: {}", error.message);
  });
}

// Health checks may use plain text even if all other HTTP requests need TLS.
void ClientAcceptor::accept_http(int descriptor) {
  if (is_reserved_descriptor(*config_.current(), descriptor))
    return runtime::refuse_socket(descriptor, {});
  const redis::HttpSite::Guards guards{tls_files_.has_value(), config_.current()->protected_mode,
                                       runtime::is_local_socket(descriptor)};
  if (!tls_files_) return shards_[0]->accept_http({descriptor, nullptr}, guards);
  tls_acceptor_->take_any(descriptor, tls_context(), TlsAcceptor::Counted::no,
                          [this, guards](runtime::Result<runtime::AcceptedSocket> socket) {
                            if (socket) shards_[0]->accept_http(std::move(*socket), guards);
                          });
}

void ClientAcceptor::accept_tls(int descriptor, bool or_plain) {
  if (!admit(descriptor, !or_plain)) return;
  auto open = [this](runtime::Result<runtime::AcceptedSocket> socket) {
    if (!socket) {
      spdlog::debug("Error accepting a client connection: {}", socket.error().message);
      return control_.connection_closed();
    }
    loop_.post([this, socket = std::move(*socket)]() mutable { open_session(std::move(socket)); });
  };
  if (!or_plain) return tls_acceptor_->take(descriptor, tls_context(), open);
  tls_acceptor_->take_any(descriptor, tls_context(), TlsAcceptor::Counted::yes, open);
}

void ClientAcceptor::open_session(runtime::AcceptedSocket socket) {
  shards_[next_shard_]->open_session(std::move(socket), config_.current()->tcp_keepalive_s,
                                     next_client_id());
  next_shard_ = (next_shard_ + 1) % shards_.size();
}

runtime::Status ClientAcceptor::prepare_tls(const Config& config) {
  std::optional<runtime::TlsFiles> files;
  if (config.tls_port != 0) {
    auto found = runtime::TlsFiles::open(config.tls);
    if (!found) return std::unexpected(found.error());
    files = std::move(*found);
    if (tls_acceptor_ == nullptr) tls_acceptor_ = std::make_unique<TlsAcceptor>();
  }
  auto open = listeners_.open_for_tls(config, [this](int socket) { accept_tls(socket); });
  if (open) tls_files_ = std::move(files);
  return open;
}

}  // namespace quorate::server
