// This file implements a connection attempt: it resolves the host, then tries each address until
// one connects.
//
// libuv may still refer to the DNS request and the poll handle after their owner is destroyed, so
// both are in heap blocks that free themselves.
#include "runtime/uv_connect.h"

#include <algorithm>
#include <arpa/inet.h>
#include <cerrno>
#include <netdb.h>
#include <sys/socket.h>
#include <unistd.h>
#include <utility>
#include <vector>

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
  UvConnect(Loop& loop, uv_loop_t* uv_loop, const Endpoint& endpoint, ConnectHandler on_done)
      : loop_(loop),
        uv_loop_(uv_loop),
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
  struct Attempt {
    uv_poll_t handle{};
    int descriptor = -1;
    UvConnect* owner = nullptr;
  };

  void resolve(const std::string& host, const std::string& port, const addrinfo& hints) {
    resolution_ = new Resolution;
    resolution_->owner = this;
    resolution_->request.data = resolution_;
    const int code = uv_getaddrinfo(uv_loop_, &resolution_->request, &on_resolved, host.c_str(),
                                    port.c_str(), &hints);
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
    const int descriptor = socket(address.ai_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (descriptor < 0) return errno;
    if (const int code = bind_to_source(descriptor, source_); code != 0) {
      ::close(descriptor);
      return code;
    }
    if (connect(descriptor, address.ai_addr, address.ai_addrlen) != 0 && errno != EINPROGRESS) {
      const int code = errno;
      ::close(descriptor);
      return code;
    }
    auto attempt = std::make_unique<Attempt>();
    if (const int code = uv_poll_init(uv_loop_, &attempt->handle, descriptor); code != 0) {
      ::close(descriptor);
      return -code;
    }
    attempt->descriptor = descriptor;
    attempt->owner = this;
    attempt_ = attempt.release();
    attempt_->handle.data = attempt_;
    uv_poll_start(&attempt_->handle, UV_WRITABLE, [](uv_poll_t* h, int status, int /*events*/) {
      auto* attempt = static_cast<Attempt*>(h->data);
      if (attempt->owner != nullptr) attempt->owner->on_connect_result(status);
    });
    return 0;
  }

  void on_connect_result(int status) {
    int code = 0;
    socklen_t length = sizeof code;
    getsockopt(attempt_->descriptor, SOL_SOCKET, SO_ERROR, &code, &length);
    if (code == 0) code = -status;  // libuv reports every socket error as EBADF
    const int descriptor = end_attempt();
    if (code == 0) return finish(make_uv_stream(uv_loop_, descriptor, 0));
    ::close(descriptor);
    if (!to_try_.empty()) return try_next();
    finish(fail_errno(code, what_));
  }

  // Closes the attempt's poll handle and returns its descriptor, which the caller now owns.
  int end_attempt() {
    Attempt* attempt = std::exchange(attempt_, nullptr);
    attempt->owner = nullptr;
    uv_close(reinterpret_cast<uv_handle_t*>(&attempt->handle),
             [](uv_handle_t* h) { delete static_cast<Attempt*>(h->data); });
    return attempt->descriptor;
  }

  void abandon() {
    if (attempt_ != nullptr) ::close(end_attempt());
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
  uv_loop_t* const uv_loop_;
  ConnectHandler on_done_;
  const std::string source_;
  const std::string what_;  // Every error message begins with this.
  std::unique_ptr<Timer> deadline_, step_;
  Resolution* resolution_ = nullptr;
  Attempt* attempt_ = nullptr;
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
  const int descriptor = socket(family, SOCK_STREAM | SOCK_CLOEXEC, 0);
  if (descriptor < 0) return fail_errno(errno, what);
  const int code = bind_to_source(descriptor, address);
  ::close(descriptor);
  if (code != 0) return fail_errno(code, what);
  return {};
}

std::unique_ptr<PendingConnection> begin_connecting(Loop& loop, uv_loop_t* uv_loop,
                                                    const Endpoint& endpoint, uint64_t timeout_us,
                                                    ConnectHandler on_done) {
  auto connection = std::make_unique<UvConnect>(loop, uv_loop, endpoint, std::move(on_done));
  connection->begin(endpoint, timeout_us);
  return connection;
}

}  // namespace quorate::runtime
