#include "quorate/runtime/tls_connector.h"

#include <cerrno>
#include <utility>

namespace quorate::runtime {

class TlsConnector::Attempt final : public PendingConnection {
 public:
  Attempt(TlsConnector connector, std::string host, uint16_t port, uint64_t timeout_us,
          ConnectHandler on_done)
      : connector_(std::move(connector)),
        host_(std::move(host)),
        port_(port),
        timeout_us_(timeout_us),
        on_done_(std::move(on_done)) {
    deadline_ = connector_.loop_.start_timer(timeout_us_, 0, [this] {
      const std::string_view what =
          stream_ == nullptr ? kConnectErrorPrefix
                             : "no answer to the TLS handshake; the port may not use TLS";
      finish(fail_errno(ETIMEDOUT, std::string(what)));
    });
    pending_ = connector_.plain_.connect_tcp(host_, port_, timeout_us_, [this](auto stream) {
      if (!stream) return finish(std::move(stream));
      auto session = make_tls_session(connector_.context_(), TlsSide::connects);
      if (!connector_.trusted_host_.empty()) set_server_name(*session, host_);
      session_ = session.get();
      stream_ = tls_handshake(std::move(*stream), std::move(session), connector_.loop_,
                              [this](const Status& handshake) {
                                if (handshake) {
                                  check_host();
                                } else {
                                  failed(handshake.error());
                                }
                              });
    });
  }

 private:
  void check_host() {
    const std::string& trusted = connector_.trusted_host_;
    if (trusted.empty() || has_certificate_for(*session_, host_) ||
        has_certificate_for(*session_, trusted)) {
      return finish(std::move(stream_));
    }
    finish(fail(ErrorCode::tls_failed, std::string(kTlsErrorPrefix) +
                                           "the server's certificate is not valid for " +
                                           (host_ == trusted ? host_ : host_ + " or " + trusted)));
  }

  void failed(const Error& why) {
    if (!connector_.or_plain_) return finish(std::unexpected(why));
    pending_ = connector_.plain_.connect_tcp(host_, port_, timeout_us_,
                                             [this](auto stream) { finish(std::move(stream)); });
  }

  // The handler may destroy this.
  void finish(Result<std::unique_ptr<Stream>> stream) {
    deadline_.reset();
    ConnectHandler on_done = std::move(on_done_);
    on_done(std::move(stream));
  }

  const TlsConnector connector_;  // A copy, so that the original may be destroyed.
  const std::string host_;
  const uint16_t port_;
  const uint64_t timeout_us_;
  ConnectHandler on_done_;
  std::unique_ptr<Timer> deadline_;
  std::unique_ptr<PendingConnection> pending_;
  std::unique_ptr<Stream> stream_;
  const ssl_st* session_ = nullptr;  // It belongs to stream_.
};

std::unique_ptr<PendingConnection> TlsConnector::connect_tcp(const std::string& host, uint16_t port,
                                                             uint64_t timeout_us,
                                                             ConnectHandler on_done) {
  return std::make_unique<Attempt>(*this, host, port, timeout_us, std::move(on_done));
}

}  // namespace quorate::runtime
