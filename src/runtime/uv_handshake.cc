#include "runtime/uv_handshake.h"

#include <array>
#include <cerrno>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <string>
#include <unistd.h>
#include <utility>

#include "runtime/tls_errors.h"

namespace quorate::runtime {
namespace {

class UvHandshake final : public PendingHandshake {
 public:
  UvHandshake(Loop& loop, uv_loop_t* uv_loop, int descriptor, TlsSession session,
              uint64_t timeout_us, PeekEnough enough, HandshakeHandler on_done)
      : uv_loop_(uv_loop),
        descriptor_(descriptor),
        session_(std::move(session)),
        enough_(std::move(enough)),
        on_done_(std::move(on_done)) {
    SSL_set_fd(session_.get(), descriptor_);
    deadline_ =
        loop.start_timer(timeout_us, 0, [this] { finish(fail_errno(ETIMEDOUT, "shaking hands")); });
    // Defer the start, because the caller does not have this object yet.
    begin_ = loop.start_timer(0, 0, [this] { begin(); });
  }
  UvHandshake(const UvHandshake&) = delete;
  UvHandshake& operator=(const UvHandshake&) = delete;
  ~UvHandshake() override { release(); }

 private:
  struct Poll {
    uv_poll_t handle{};
    int descriptor = -1;
    UvHandshake* owner = nullptr;
  };

  void begin() {
    auto poll = std::make_unique<Poll>();
    // It also makes the descriptor non-blocking.
    if (const int code = uv_poll_init(uv_loop_, &poll->handle, descriptor_); code != 0) {
      return finish(fail_errno(-code, "watching a new connection"));
    }
    poll->owner = this;
    poll_ = poll.release();
    poll_->handle.data = poll_;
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
    uv_poll_start(&poll_->handle, why == SSL_ERROR_WANT_READ ? UV_READABLE : UV_WRITABLE,
                  [](uv_poll_t* handle, int /*status*/, int /*events*/) {
                    auto* poll = static_cast<Poll*>(handle->data);
                    if (poll->owner != nullptr) poll->owner->continue_handshake();
                  });
  }

  // Closes the socket once libuv has released its handle, unless the socket was handed over.
  void release() {
    begin_.reset();
    deadline_.reset();
    const int descriptor = std::exchange(descriptor_, -1);
    Poll* const poll = std::exchange(poll_, nullptr);
    if (poll == nullptr) {
      if (descriptor >= 0) ::close(descriptor);
      return;
    }
    poll->owner = nullptr;
    poll->descriptor = descriptor;
    uv_close(reinterpret_cast<uv_handle_t*>(&poll->handle), [](uv_handle_t* handle) {
      auto* of = static_cast<Poll*>(handle->data);
      if (of->descriptor >= 0) ::close(of->descriptor);
      delete of;
    });
  }

  // The handler may destroy this.
  void finish(Result<TlsSession> result) {
    HandshakeHandler on_done = std::move(on_done_);
    if (!result) {
      release();
      return on_done(std::unexpected(result.error()));
    }
    const int descriptor = std::exchange(descriptor_, -1);
    release();
    on_done(AcceptedSocket{descriptor, std::move(*result)});
  }

  uv_loop_t* const uv_loop_;
  int descriptor_;
  TlsSession session_;
  PeekEnough enough_;
  HandshakeHandler on_done_;
  Poll* poll_ = nullptr;
  std::unique_ptr<Timer> deadline_, begin_;
};

}  // namespace

std::unique_ptr<PendingHandshake> begin_handshake(Loop& loop, uv_loop_t* uv_loop, int descriptor,
                                                  TlsSession session, uint64_t timeout_us,
                                                  PeekEnough enough, HandshakeHandler on_done) {
  return std::make_unique<UvHandshake>(loop, uv_loop, descriptor, std::move(session), timeout_us,
                                       std::move(enough), std::move(on_done));
}

}  // namespace quorate::runtime
