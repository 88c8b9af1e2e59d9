#include "runtime/uv_handshake.h"

#include <array>
#include <cerrno>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <string>
#include <unistd.h>
#include <utility>

#include "runtime/polled_socket.h"
#include "runtime/tls_errors.h"

namespace quorate::runtime {
namespace {

class UvHandshake final : public PendingHandshake {
 public:
  UvHandshake(Loop& loop, int descriptor, TlsSession session, uint64_t timeout_us,
              PeekEnough enough, HandshakeHandler on_done)
      : loop_(loop),
        socket_(Descriptor(descriptor)),
        session_(std::move(session)),
        enough_(std::move(enough)),
        on_done_(std::move(on_done)) {
    SSL_set_fd(session_.get(), descriptor);
    deadline_ =
        loop.start_timer(timeout_us, 0, [this] { finish(fail_errno(ETIMEDOUT, "shaking hands")); });
    // Defer the start, because the caller does not have this object yet.
    begin_ = loop.start_timer(0, 0, [this] { begin(); });
  }

 private:
  void begin() {
    const int code = socket_.attach(loop_, [this](int /*status*/) { continue_handshake(); });
    if (code != 0) return finish(fail_errno(code, "watching a new connection"));
    continue_handshake();
  }

  void continue_handshake() {
    ERR_clear_error();
    int done = SSL_do_handshake(session_.get());
    if (done == 1) {
      std::array<char, 512> bytes{};
      if (enough_) done = SSL_peek(session_.get(), bytes.data(), bytes.size());
      if (!enough_ || (done > 0 && enough_({bytes.data(), static_cast<size_t>(done)}))) {
        return finish(std::move(session_));
      }
      // A peer's hello is sent as a single TLS record.
      if (done > 0) return finish(fail("the first message after the handshake is not a hello"));
    }
    const int why = SSL_get_error(session_.get(), done);
    if (why != SSL_ERROR_WANT_READ && why != SSL_ERROR_WANT_WRITE) {
      const std::string cause = session_failure(*session_);
      if (!cause.empty()) return finish(fail(ErrorCode::tls_failed, cause));
      return finish(fail("the connection ended during the TLS handshake"));
    }
    socket_.watch(why == SSL_ERROR_WANT_READ ? UV_READABLE : UV_WRITABLE);
  }

  // The handler may destroy this.
  void finish(Result<TlsSession> result) {
    begin_.reset();
    deadline_.reset();
    HandshakeHandler on_done = std::move(on_done_);
    if (!result) {
      socket_.take().close();
      return on_done(std::unexpected(result.error()));
    }
    const int descriptor = socket_.take().release();
    on_done(AcceptedSocket{descriptor, std::move(*result)});
  }

  Loop& loop_;
  PolledSocket socket_;
  TlsSession session_;
  PeekEnough enough_;
  HandshakeHandler on_done_;
  std::unique_ptr<Timer> deadline_, begin_;
};

}  // namespace

std::unique_ptr<PendingHandshake> begin_handshake(Loop& loop, int descriptor, TlsSession session,
                                                  uint64_t timeout_us, PeekEnough enough,
                                                  HandshakeHandler on_done) {
  return std::make_unique<UvHandshake>(loop, descriptor, std::move(session), timeout_us,
                                       std::move(enough), std::move(on_done));
}

}  // namespace quorate::runtime
