#include "server/tls_acceptor.h"

#include <utility>

#include "quorate/runtime/process.h"

namespace quorate::server {

TlsAcceptor::TlsAcceptor() : loop_(runtime::UvLoop::make()) {
  thread_ = std::thread([this] {
    runtime::name_this_thread("tls-acceptor");
    runtime::block_termination_signals();
    loop_->run();
  });
}

TlsAcceptor::~TlsAcceptor() {
  loop_->post([this] {
    under_way_.clear();
    silent_.clear();
  });
  loop_->stop();
  thread_.join();
}

void TlsAcceptor::take(int descriptor, const runtime::TlsContext& context,
                       runtime::HandshakeHandler done) {
  loop_->post([this, descriptor, context, done = std::move(done)]() mutable {
    begin(++begun_, descriptor, context, std::move(done));
  });
}

void TlsAcceptor::take_any(int descriptor, const runtime::TlsContext& context, Counted counted,
                           runtime::HandshakeHandler done) {
  loop_->post([this, descriptor, context, counted, done = std::move(done)]() mutable {
    const uint64_t id = ++begun_;
    if (counted == Counted::no) uncounted_.push_back(id);
    if (uncounted_.size() > kUncountedMax) {
      silent_.erase(uncounted_.front());
      under_way_.erase(uncounted_.front());
      uncounted_.pop_front();
    }
    const auto by_tls = std::make_shared<bool>(false);
    silent_[id] = loop_->peek_socket(
        descriptor, {1, kSilenceUs},
        [by_tls](std::string_view bytes) {
          *by_tls = bytes.front() == runtime::kTlsBegin;
          return true;
        },
        [this, id, by_tls, context, done = std::move(done)](runtime::Result<int> socket) mutable {
          const auto ended = silent_.extract(id);
          if (!socket) return done(std::unexpected(socket.error()));
          if (*by_tls) return begin(id, *socket, context, std::move(done));
          done(runtime::AcceptedSocket{*socket, nullptr});
        });
  });
}

void TlsAcceptor::begin(uint64_t id, int descriptor, const runtime::TlsContext& context,
                        runtime::HandshakeHandler done) {
  under_way_[id] =
      loop_->tls_handshake(descriptor, runtime::make_tls_session(context), kTimeoutUs, nullptr,
                           [this, id, done = std::move(done)](auto socket) mutable {
                             const auto ended = under_way_.extract(id);
                             done(std::move(socket));
                           });
}

}  // namespace quorate::server
