// This file implements a connection attempt: it resolves the host, then tries each address until
// one connects.
//
// libuv may still refer to the DNS request after its owner is destroyed, so that is in a heap block
// that frees itself.
#include "runtime/uv_connect.h"

#include <algorithm>
#include <arpa/inet.h>
#include <cerrno>
#include <netdb.h>
#include <sys/socket.h>
#include <unistd.h>
#include <utility>
#include <vector>

#include "runtime/polled_socket.h"
#include "runtime/uv_stream.h"

namespace quorate::runtime {
namespace {

// Returns 0 or an errno. An address of another family than the socket's is an error.
int bind_to_source(int descriptor, const std::string& address) {
  if (address.empty()) return 0;
  addrinfo hints{};
  hints.ai_socktype = SOCK_STREAM;
  hints.ai_flags = AI_NUMERICHOST;
  addrinfo* found = nullptr;
  if (getaddrinfo(address.c_str(), nullptr, &hints, &found) != 0) return EADDRNOTAVAIL;
  const int code = bind(descriptor, found->ai_addr, found->ai_addrlen) == 0 ? 0 : errno;
  freeaddrinfo(found);
  return code;
}

class UvConnect final : public PendingConnection {
 public:
  UvConnect(Loop& loop, const Endpoint& endpoint, ConnectHandler on_done)
      : loop_(loop),
        on_done_(std::move(on_done)),
        source_(endpoint.source_address),
        what_(std::string(kConnectErrorPrefix) + " to " + endpoint.host + ":" +
              std::to_string(endpoint.port) + (source_.empty() ? "" : " from " + source_)) {}
  UvConnect(const UvConnect&) = delete;
  UvConnect& operator=(const UvConnect&) = delete;
  ~UvConnect() override {
    abandon();
    if (addresses_ != nullptr) freeaddrinfo(addresses_);
  }

  void begin(const Endpoint& endpoint, uint64_t timeout_us) {
    addrinfo hints{};
    hints.ai_socktype = SOCK_STREAM;
    hints.ai_flags = AI_NUMERICHOST | AI_NUMERICSERV;
    const std::string port = std::to_string(endpoint.port);
    deadline_ = loop_.start_timer(timeout_us, 0, [this] { finish(fail_errno(ETIMEDOUT, what_)); });
    if (getaddrinfo(endpoint.host.c_str(), port.c_str(), &hints, &addresses_) == 0) {
      to_try_ = {addresses_};
      // Defer the first attempt, because the caller does not have this object yet.
      step_ = loop_.start_timer(0, 0, [this] { try_next(); });
      return;
    }
    hints.ai_flags = AI_NUMERICSERV;
    resolve(endpoint.host, port, hints);
  }

 private:
  struct Resolution {
    uv_getaddrinfo_t request{};
    UvConnect* owner = nullptr;
  };

  void resolve(const std::string& host, const std::string& port, const addrinfo& hints) {
    resolution_ = new Resolution;
    resolution_->owner = this;
    resolution_->request.data = resolution_;
    const int code = uv_getaddrinfo(uv_loop_of(loop_), &resolution_->request, &on_resolved,
                                    host.c_str(), port.c_str(), &hints);
    if (code == 0) return;
    delete std::exchange(resolution_, nullptr);
    step_ = loop_.start_timer(0, 0, [this, code] { fail_to_resolve(code); });
  }

  static void on_resolved(uv_getaddrinfo_t* request, int status, addrinfo* found) {
    const std::unique_ptr<Resolution> resolution(static_cast<Resolution*>(request->data));
    UvConnect* owner = resolution->owner;
    if (owner == nullptr) {
      if (found != nullptr) freeaddrinfo(found);
      return;
    }
    owner->resolution_ = nullptr;
    if (status != 0) return owner->fail_to_resolve(status);
    owner->addresses_ = found;
    for (; found != nullptr; found = found->ai_next) owner->to_try_.push_back(found);
    // A name may resolve to several machines. Vary which one is tried first.
    std::ranges::rotate(owner->to_try_,
                        owner->to_try_.begin() +
                            static_cast<ptrdiff_t>(uv_hrtime() / 1000 % owner->to_try_.size()));
    owner->try_next();
  }

  void fail_to_resolve(int code) {
    finish(std::unexpected(Error{EADDRNOTAVAIL, what_ + ": " + uv_strerror(code)}));
  }

  // Starts a connection to the next usable address, or fails with the last address's error.
  void try_next() {
    int code = EADDRNOTAVAIL;
    while (!to_try_.empty()) {
      const addrinfo* const next = to_try_.back();
      to_try_.pop_back();
      code = try_address(*next);
      if (code == 0) return;
    }
    finish(fail_errno(code, what_));
  }

  int try_address(const addrinfo& address) {
    Descriptor descriptor(socket(address.ai_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
    if (!descriptor.valid()) return errno;
    if (const int code = bind_to_source(descriptor.number(), source_); code != 0) return code;
    if (connect(descriptor.number(), address.ai_addr, address.ai_addrlen) != 0 &&
        errno != EINPROGRESS) {
      return errno;
    }
    auto attempt = std::make_unique<PolledSocket>(std::move(descriptor));
    const int code = attempt->attach(loop_, [this](int status) { on_connect_result(status); });
    if (code != 0) return code;
    attempt_ = std::move(attempt);
    attempt_->watch(UV_WRITABLE);
    return 0;
  }

  void on_connect_result(int status) {
    int code = 0;
    socklen_t length = sizeof code;
    getsockopt(attempt_->descriptor(), SOL_SOCKET, SO_ERROR, &code, &length);
    if (code == 0) code = -status;  // libuv reports every socket error as EBADF
    if (code == 0) {
      const int descriptor = attempt_->take().release();
      return finish(make_uv_stream(uv_loop_of(loop_), descriptor, 0));
    }
    attempt_.reset();
    if (!to_try_.empty()) return try_next();
    finish(fail_errno(code, what_));
  }

  void abandon() {
    attempt_.reset();
    if (resolution_ == nullptr) return;
    resolution_->owner = nullptr;
    // Cancelling fails if the lookup has started. It then finishes, and the callback frees it.
    uv_cancel(reinterpret_cast<uv_req_t*>(&resolution_->request));
    resolution_ = nullptr;
  }

  // The handler may destroy this.
  void finish(Result<std::unique_ptr<Stream>> result) {
    abandon();
    deadline_.reset();
    step_.reset();
    if (!result) result.error().code = ErrorCode::unreachable;
    ConnectHandler on_done = std::move(on_done_);
    on_done(std::move(result));
  }

  Loop& loop_;
  ConnectHandler on_done_;
  const std::string source_;
  const std::string what_;  // Every error message begins with this.
  std::unique_ptr<Timer> deadline_, step_;
  Resolution* resolution_ = nullptr;
  std::unique_ptr<PolledSocket> attempt_;
  addrinfo* addresses_ = nullptr;
  std::vector<const addrinfo*> to_try_;  // tried from the back
};

}  // namespace

bool is_ip_address(const std::string& text) {
  in6_addr address{};
  return inet_pton(AF_INET, text.c_str(), &address) == 1 ||
         inet_pton(AF_INET6, text.c_str(), &address) == 1;
}

Status check_source_address(const std::string& address) {
  if (address.empty()) return {};
  if (!is_ip_address(address)) return fail("'" + address + "' is not an IP address");
  const std::string what = "connections cannot come from " + address;
  const int family = address.contains(':') ? AF_INET6 : AF_INET;
  const Descriptor descriptor(socket(family, SOCK_STREAM | SOCK_CLOEXEC, 0));
  if (!descriptor.valid()) return fail_errno(errno, what);
  const int code = bind_to_source(descriptor.number(), address);
  if (code != 0) return fail_errno(code, what);
  return {};
}

std::unique_ptr<PendingConnection> begin_connecting(Loop& loop, const Endpoint& endpoint,
                                                    uint64_t timeout_us, ConnectHandler on_done) {
  auto connection = std::make_unique<UvConnect>(loop, endpoint, std::move(on_done));
  connection->begin(endpoint, timeout_us);
  return connection;
}

}  // namespace quorate::runtime
