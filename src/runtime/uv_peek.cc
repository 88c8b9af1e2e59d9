#include "runtime/uv_peek.h"

#include <cerrno>
#include <string>
#include <sys/socket.h>
#include <unistd.h>
#include <utility>

#include "runtime/polled_socket.h"

namespace quorate::runtime {
namespace {

// Peeked bytes keep the socket readable, so polling again at once would busy-loop.
constexpr uint64_t kPeekIntervalUs = 5'000;

class UvPeek final : public PendingPeek {
 public:
  UvPeek(Loop& loop, int descriptor, PeekLimits limits, PeekEnough enough, PeekHandler on_done)
      : loop_(loop),
        socket_(Descriptor(descriptor)),
        enough_(std::move(enough)),
        on_done_(std::move(on_done)),
        bytes_(limits.bytes_max, '\0') {
    deadline_ = loop_.start_timer(
        limits.timeout_us, 0, [this] { fail_with(ETIMEDOUT, "waiting for a connection's hello"); });
    // Defer the start, because the caller does not have this object yet.
    retry_ = loop_.start_timer(0, 0, [this] { wait(); });
  }

 private:
  void wait() {
    const int code = socket_.attach(loop_, [this](int /*status*/) { peek(); });
    if (code != 0) return fail_with(code, "watching a new connection");
    socket_.watch(UV_READABLE);
  }

  void peek() {
    const ssize_t size =
        ::recv(socket_.descriptor(), bytes_.data(), bytes_.size(), MSG_PEEK | MSG_DONTWAIT);
    if (size < 0 && (errno == EAGAIN || errno == EWOULDBLOCK || errno == EINTR)) return;
    if (size < 0) return fail_with(errno, "reading a connection's hello");
    if (size == 0) return fail_with(ECONNRESET, "a connection ended before its hello");
    if (enough_(std::string_view(bytes_).substr(0, static_cast<size_t>(size)))) {
      return finish(socket_.take().release());
    }
    if (static_cast<size_t>(size) == bytes_.size()) {
      return fail_with(EMSGSIZE, "a connection's hello");
    }
    socket_.detach();
    retry_ = loop_.start_timer(kPeekIntervalUs, 0, [this] { wait(); });
  }

  void fail_with(int code, const std::string& what) {
    socket_.take().close();
    finish(fail_errno(code, what));
  }

  // The handler may destroy this.
  void finish(Result<int> result) {
    deadline_.reset();
    retry_.reset();
    PeekHandler on_done = std::move(on_done_);
    on_done(std::move(result));
  }

  Loop& loop_;
  PolledSocket socket_;
  PeekEnough enough_;
  PeekHandler on_done_;
  std::string bytes_;
  std::unique_ptr<Timer> deadline_, retry_;
};

}  // namespace

std::unique_ptr<PendingPeek> begin_peeking(Loop& loop, int descriptor, PeekLimits limits,
                                           PeekEnough enough, PeekHandler on_done) {
  return std::make_unique<UvPeek>(loop, descriptor, limits, std::move(enough), std::move(on_done));
}

}  // namespace quorate::runtime
