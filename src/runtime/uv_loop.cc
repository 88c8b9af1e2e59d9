#include "quorate/runtime/uv_loop.h"

#include <atomic>
#include <ctime>
#include <fcntl.h>
#include <grp.h>
#include <netdb.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>
#include <utility>
#include <uv.h>

#include "runtime/descriptor.h"
#include "runtime/task_stack.h"
#include "runtime/uv_connect.h"
#include "runtime/uv_handshake.h"
#include "runtime/uv_peek.h"
#include "runtime/uv_stream.h"

namespace quorate::runtime {
namespace {

uint64_t read_clock_us(clockid_t id) {
  timespec now{};
  clock_gettime(id, &now);
  return static_cast<uint64_t>(now.tv_sec) * 1'000'000 + static_cast<uint64_t>(now.tv_nsec) / 1000;
}

// Both times are read on the first use of either in a turn, then kept until the turn ends.
class TurnClock final : public Clock {
 public:
  uint64_t wall_ms() const override {
    if (wall_ms_ == 0) read();
    return wall_ms_;
  }
  uint64_t monotonic_us() const override {
    if (wall_ms_ == 0) read();
    return monotonic_us_;
  }
  uint64_t latest_us() const override { return read_clock_us(CLOCK_BOOTTIME); }
  uint64_t latest_wall_us() const override { return read_clock_us(CLOCK_REALTIME); }
  void end_turn() { wall_ms_ = 0; }

 private:
  void read() const {
    wall_ms_ = read_clock_us(CLOCK_REALTIME) / 1000;
    monotonic_us_ = read_clock_us(CLOCK_BOOTTIME);
  }

  mutable uint64_t wall_ms_ = 0;  // 0: not read yet
  mutable uint64_t monotonic_us_ = 0;
};

// A libuv handle that outlives its owner until libuv's close callback has run.
template <class Handle>
struct OwnedHandle {
  Handle handle{};
  Task task;
  static OwnedHandle* of(Handle* h) { return static_cast<OwnedHandle*>(h->data); }
  OwnedHandle() { handle.data = this; }
  void release() {
    uv_close(reinterpret_cast<uv_handle_t*>(&handle),
             [](uv_handle_t* h) { delete static_cast<OwnedHandle*>(h->data); });
  }
};

// An operation that is in flight at shutdown may keep itself alive through its own callbacks. Its
// handles must neither call into the objects that are gone nor keep the process from exiting.
void stop_abandoned_handle(uv_handle_t* handle, void* /*unused*/) {
  if (uv_is_closing(handle) != 0) return;
  if (handle->type == UV_TIMER) uv_timer_stop(reinterpret_cast<uv_timer_t*>(handle));
  if (handle->type == UV_POLL) uv_poll_stop(reinterpret_cast<uv_poll_t*>(handle));
}

class UvTimer final : public Timer {
 public:
  // Sets `fired` each time the timer has run. The loop clears it before it polls.
  UvTimer(uv_loop_t* loop, uint64_t delay_us, uint64_t repeat_us, Task task, bool& fired)
      : timer_(new OwnedHandle<uv_timer_t>) {
    timer_->task = [task = std::move(task), &fired]() mutable {
      fired = true;
      task();
    };
    uv_timer_init(loop, &timer_->handle);
    // libuv counts from its cached time, which dates from the start of the turn and is truncated to
    // milliseconds.
    uv_update_time(loop);
    // Without a delay, it would run a timer that another one starts before it polls again.
    const uint64_t least_ms = fired ? 1 : 0;
    const uint64_t delay_ms = delay_us == 0 ? least_ms : (delay_us + 999) / 1000 + 1;
    uv_timer_start(&timer_->handle, &fire, delay_ms, (repeat_us + 999) / 1000);
  }
  UvTimer(const UvTimer&) = delete;
  UvTimer& operator=(const UvTimer&) = delete;
  ~UvTimer() override {
    uv_timer_stop(&timer_->handle);
    timer_->release();
  }

 private:
  // A periodic timer fires at the nearest multiple of its period or of 100 ms, so that timers share
  // their wake-ups.
  static void fire(uv_timer_t* handle) {
    const uint64_t period_ms = uv_timer_get_repeat(handle);
    const uint64_t grid_ms = std::min<uint64_t>(period_ms, 100), half_ms = grid_ms / 2;
    if (period_ms != 0 && period_ms % grid_ms == 0) {
      uv_timer_start(handle, &fire,
                     period_ms + half_ms - (uv_now(handle->loop) + half_ms) % grid_ms, period_ms);
    }
    OwnedHandle<uv_timer_t>::of(handle)->task();
  }

  OwnedHandle<uv_timer_t>* timer_;
};

class UvListener final : public Listener {
 public:
  UvListener(uv_loop_t* loop, int descriptor, AcceptHandler on_accept) : poll_(new Poll) {
    poll_->descriptor = descriptor;
    poll_->on_accept = std::move(on_accept);
    poll_->handle.data = poll_;
    uv_poll_init(loop, &poll_->handle, descriptor);
    uv_poll_start(&poll_->handle, UV_READABLE, &accept_all);
  }
  UvListener(const UvListener&) = delete;
  UvListener& operator=(const UvListener&) = delete;
  ~UvListener() override {
    uv_poll_stop(&poll_->handle);
    poll_->pause = nullptr;
    ::close(poll_->descriptor);
    if (poll_->spare >= 0) ::close(poll_->spare);
    uv_close(reinterpret_cast<uv_handle_t*>(&poll_->handle),
             [](uv_handle_t* h) { delete static_cast<Poll*>(h->data); });
  }
  uint16_t port() const override {
    sockaddr_storage address{};
    socklen_t length = sizeof address;
    getsockname(poll_->descriptor, reinterpret_cast<sockaddr*>(&address), &length);
    if (address.ss_family == AF_INET) {
      return ntohs(reinterpret_cast<sockaddr_in&>(address).sin_port);
    }
    if (address.ss_family == AF_INET6) {
      return ntohs(reinterpret_cast<sockaddr_in6&>(address).sin6_port);
    }
    return 0;
  }

 private:
  // As in Redis, a flood of connections must not starve the loop.
  static constexpr int kAcceptsPerTurnMax = 1000;
  static constexpr uint64_t kPauseUs = 100'000;
  struct Poll {
    uv_poll_t handle{};
    int descriptor = -1;
    AcceptHandler on_accept;
    // Without a free descriptor, a connection cannot even be refused, and the loop would spin on
    // it. This one is reserved for that purpose.
    int spare = open_spare();
    std::unique_ptr<UvTimer> pause;  // pauses accepting if another thread took the spare
    bool pause_ended = false;
  };
  static int open_spare() { return ::open("/dev/null", O_RDONLY | O_CLOEXEC); }
  static int accept_one(const Poll& poll) {
    return accept4(poll.descriptor, nullptr, nullptr, SOCK_CLOEXEC | SOCK_NONBLOCK);
  }
  // Accepts and closes one connection. Returns false if none is waiting or no descriptor is free.
  static bool refuse_one(Poll& poll) {
    if (poll.spare >= 0) ::close(poll.spare);
    const int client = accept_one(poll);
    const bool waits = client < 0 && errno != EAGAIN;
    if (client >= 0) ::close(client);
    poll.spare = open_spare();
    if (waits) {
      uv_poll_stop(&poll.handle);
      poll.pause = std::make_unique<UvTimer>(
          poll.handle.loop, kPauseUs, 0,
          [&poll] { uv_poll_start(&poll.handle, UV_READABLE, &accept_all); }, poll.pause_ended);
    }
    return client >= 0;
  }
  static void accept_all(uv_poll_t* handle, int status, int /*events*/) {
    auto* poll = static_cast<Poll*>(handle->data);
    if (status != 0) return;
    for (int i = 0; i < kAcceptsPerTurnMax; ++i) {
      const int client = accept_one(*poll);
      if (client >= 0) {
        poll->on_accept(client);
      } else if ((errno != EMFILE && errno != ENFILE) || !refuse_one(*poll)) {
        return;
      }
    }
  }
  Poll* poll_;
};

class UvLoopImpl final : public UvLoop {
 public:
  UvLoopImpl() {
    uv_loop_init(&loop_);
    loop_.data = this;
    wake_.data = this;
    idle_.data = this;
    check_.data = this;
    uv_poll_init(&loop_, &wake_, wake_descriptor_);
    uv_poll_start(&wake_, UV_READABLE, [](uv_poll_t* h, int /*status*/, int /*events*/) {
      auto* self = static_cast<UvLoopImpl*>(h->data);
      eventfd_t count = 0;
      eventfd_read(self->wake_descriptor_, &count);
      self->drain();
    });
    uv_idle_init(&loop_, &idle_);
    uv_check_init(&loop_, &check_);
    uv_check_start(&check_, [](uv_check_t* h) {
      auto* self = static_cast<UvLoopImpl*>(h->data);
      // Tasks posted during the second poll belong to this turn, like those from the first.
      const bool posted_in_turn =
          self->polled_again_ && uv_is_active(reinterpret_cast<uv_handle_t*>(&self->idle_)) != 0;
      if (std::exchange(self->posted_here_, false) || posted_in_turn) self->drain();
      if (self->polls_again()) return;
      self->end_turn();
    });
    uv_idle_init(&loop_, &poll_again_);
    // Timers run before the poll phase. End the turn here, so their output does not wait for a
    // poll.
    uv_prepare_init(&loop_, &prepare_);
    prepare_.data = this;
    uv_prepare_start(&prepare_, [](uv_prepare_t* h) {
      auto* self = static_cast<UvLoopImpl*>(h->data);
      if (std::exchange(self->timers_fired_, false)) self->end_turn();
    });
  }
  UvLoopImpl(const UvLoopImpl&) = delete;
  UvLoopImpl& operator=(const UvLoopImpl&) = delete;
  ~UvLoopImpl() override {
    // Tasks that were posted after the last turn may own timers and sockets of this loop.
    tasks_.take(batch_);
    batch_.clear();
    for (auto* signal : signals_) signal->release();
    uv_close(reinterpret_cast<uv_handle_t*>(&wake_), nullptr);
    uv_close(reinterpret_cast<uv_handle_t*>(&idle_), nullptr);
    uv_close(reinterpret_cast<uv_handle_t*>(&check_), nullptr);
    uv_close(reinterpret_cast<uv_handle_t*>(&poll_again_), nullptr);
    uv_close(reinterpret_cast<uv_handle_t*>(&prepare_), nullptr);
    turn_end_ = nullptr;
    uv_walk(&loop_, &stop_abandoned_handle, nullptr);
    uv_run(&loop_, UV_RUN_DEFAULT);
    uv_loop_close(&loop_);
    ::close(wake_descriptor_);
  }

  void run() override {
    running_here = this;
    while (!stopping_.load(std::memory_order_acquire)) uv_run(&loop_, UV_RUN_ONCE);
    drain();
    end_turn();
    stopping_.store(false, std::memory_order_relaxed);  // The loop can be run again.
    running_here = nullptr;
  }
  void run_ready() override {
    running_here = this;
    uv_run(&loop_, UV_RUN_NOWAIT);
    running_here = nullptr;
  }
  void stop() override {
    stopping_.store(true, std::memory_order_release);
    wake();
  }

  void post(Task task) override {
    if (!tasks_.push(std::move(task))) return;
    if (running_here != this) return wake();
    // The loop needs no system call to wake itself: it does not block while an idle handle is
    // active.
    uv_idle_start(&idle_,
                  [](uv_idle_t* h) { static_cast<UvLoopImpl*>(h->data)->posted_here_ = true; });
  }
  const Clock& clock() const override { return clock_; }
  std::unique_ptr<Timer> start_timer(uint64_t delay_us, uint64_t repeat_us, Task task) override {
    return std::make_unique<UvTimer>(&loop_, delay_us, repeat_us, std::move(task), timers_fired_);
  }
  void set_turn_end(Task hook) override { turn_end_ = std::move(hook); }
  void set_gathering(bool on) override { gathers_ = on; }
  uv_loop_t* native() { return &loop_; }
  uint64_t turn_us() const override {
    const uint64_t began = clock_.monotonic_us();
    return read_clock_us(CLOCK_BOOTTIME) - began;
  }

  void set_socket_options(SocketOptions options) override { socket_options_ = std::move(options); }
  Result<std::unique_ptr<Listener>> listen_tcp(const std::string& host, uint16_t port, int backlog,
                                               AcceptHandler on_accept) override;
  Result<std::unique_ptr<Listener>> listen_unix(const std::string& path, int backlog,
                                                const SocketFileAccess& access,
                                                AcceptHandler on_accept) override;
  Result<std::unique_ptr<Stream>> adopt_socket(int descriptor, unsigned keepalive_s) override {
    return make_uv_stream(&loop_, descriptor, keepalive_s);
  }
  std::unique_ptr<PendingConnection> connect_tcp(const std::string& host, uint16_t port,
                                                 uint64_t timeout_us,
                                                 ConnectHandler on_done) override {
    return begin_connecting(*this, {host, port, socket_options_.source_address}, timeout_us,
                            std::move(on_done));
  }
  std::unique_ptr<PendingPeek> peek_socket(int descriptor, PeekLimits limits, PeekEnough enough,
                                           PeekHandler on_done) override {
    return begin_peeking(*this, descriptor, limits, std::move(enough), std::move(on_done));
  }
  std::unique_ptr<PendingHandshake> tls_handshake(int descriptor, TlsSession session,
                                                  uint64_t timeout_us, PeekEnough enough,
                                                  HandshakeHandler on_done) override {
    return begin_handshake(*this, descriptor, std::move(session), timeout_us, std::move(enough),
                           std::move(on_done));
  }
  Status on_signal(int signal, Task task) override {
    auto* owned = new OwnedHandle<uv_signal_t>;
    owned->task = std::move(task);
    uv_signal_init(&loop_, &owned->handle);
    signals_.push_back(owned);
    const int code = uv_signal_start(
        &owned->handle,
        [](uv_signal_t* h, int /*number*/) { OwnedHandle<uv_signal_t>::of(h)->task(); }, signal);
    if (code != 0) return fail_errno(-code, "cannot catch signal " + std::to_string(signal));
    return {};
  }

 private:
  // This avoids uv_async_t, whose receiver spins until the sender has finished, although the sender
  // may just have been preempted.
  void wake() { eventfd_write(wake_descriptor_, 1); }
  void drain() {
    uv_idle_stop(&idle_);
    batch_.clear();
    tasks_.take(batch_);
    for (Task& task : batch_) task();
    batch_.clear();
  }
  // Returns whether the turn continues with a second, non-blocking poll.
  bool polls_again() {
    polled_again_ = gathers_ && !polled_again_;
    if (polled_again_) {
      uv_idle_start(&poll_again_, [](uv_idle_t* /*active: libuv does not wait*/) {});
    } else {
      uv_idle_stop(&poll_again_);
    }
    return polled_again_;
  }
  void end_turn() {
    if (turn_end_) turn_end_();
    clock_.end_turn();
  }

  uv_loop_t loop_{};
  static thread_local const UvLoopImpl* running_here;

  const int wake_descriptor_ = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
  uv_poll_t wake_{};
  uv_idle_t idle_{};
  bool posted_here_ = false;  // the loop posted to itself before this turn; its end runs the tasks
  bool gathers_ = false, polled_again_ = false;
  uv_idle_t poll_again_{};
  uv_check_t check_{};
  uv_prepare_t prepare_{};
  TaskStack tasks_;
  std::vector<Task> batch_;
  std::atomic<bool> stopping_{false};
  TurnClock clock_;
  Task turn_end_;
  bool timers_fired_ = false;
  SocketOptions socket_options_;
  std::vector<OwnedHandle<uv_signal_t>*> signals_;
};

thread_local const UvLoopImpl* UvLoopImpl::running_here = nullptr;

Result<int> bind_socket(const addrinfo& address, int backlog, uint32_t mark,
                        const std::string& where) {
  Descriptor owned(
      socket(address.ai_family, address.ai_socktype | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
  const int descriptor = owned.number();
  if (!owned.valid()) return fail_errno(errno, "Creating server TCP listening socket " + where);
  const int on = 1;
  setsockopt(descriptor, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
  if (address.ai_family == AF_INET6) {
    setsockopt(descriptor, IPPROTO_IPV6, IPV6_V6ONLY, &on, sizeof on);
  }
  if (mark != 0 && setsockopt(descriptor, SOL_SOCKET, SO_MARK, &mark, sizeof mark) != 0) {
    return fail_errno(errno, "Marking the socket " + where + ", which needs CAP_NET_ADMIN");
  }
  if (bind(descriptor, address.ai_addr, address.ai_addrlen) != 0 ||
      listen(descriptor, backlog) != 0) {
    return fail_errno(errno, "Creating server TCP listening socket " + where + ": bind");
  }
  return owned.release();
}

Result<std::unique_ptr<Listener>> UvLoopImpl::listen_tcp(const std::string& host, uint16_t port,
                                                         int backlog, AcceptHandler on_accept) {
  addrinfo hints{};
  hints.ai_socktype = SOCK_STREAM;
  hints.ai_flags = AI_PASSIVE | AI_NUMERICSERV;
  const bool any4 = host == "*";
  const bool any6 = host == "::*";
  if (any4) hints.ai_family = AF_INET;
  if (any6) hints.ai_family = AF_INET6;
  addrinfo* found = nullptr;
  const int code = getaddrinfo(any4 || any6 ? nullptr : host.c_str(), std::to_string(port).c_str(),
                               &hints, &found);
  const std::string where = host + ":" + std::to_string(port);
  if (code != 0) {
    return std::unexpected(Error{EADDRNOTAVAIL, "Creating server TCP listening socket " + where +
                                                    ": " + gai_strerror(code)});
  }
  const Result<int> descriptor = bind_socket(*found, backlog, socket_options_.listener_mark, where);
  freeaddrinfo(found);
  if (!descriptor) return std::unexpected(descriptor.error());
  return std::make_unique<UvListener>(&loop_, *descriptor, std::move(on_accept));
}

Status set_access(const std::string& path, const SocketFileAccess& access) {
  if (!access.group.empty()) {
    const std::string what = "Giving the Unix socket " + path + " to the group " + access.group;
    const group* const found = getgrnam(access.group.c_str());
    if (found == nullptr) return fail(what + ": there is no such group");
    if (chown(path.c_str(), static_cast<uid_t>(-1), found->gr_gid) != 0)
      return fail_errno(errno, what);
  }
  if (access.permissions != 0 && chmod(path.c_str(), access.permissions) != 0)
    return fail_errno(errno, "Setting the permissions of the Unix socket " + path);
  return {};
}

Result<std::unique_ptr<Listener>> UvLoopImpl::listen_unix(const std::string& path, int backlog,
                                                          const SocketFileAccess& access,
                                                          AcceptHandler on_accept) {
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  const std::string what = "Creating Unix socket " + path;
  if (path.size() >= sizeof address.sun_path) return fail_errno(ENAMETOOLONG, what);
  path.copy(address.sun_path, path.size());
  Descriptor descriptor(socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
  if (!descriptor.valid()) return fail_errno(errno, what);
  unlink(path.c_str());
  if (bind(descriptor.number(), reinterpret_cast<sockaddr*>(&address), sizeof address) != 0)
    return fail_errno(errno, what);
  // The permissions are set before listen(), so no client can connect under the default ones.
  if (const Status set = set_access(path, access); !set) return std::unexpected(set.error());
  if (listen(descriptor.number(), backlog) != 0) return fail_errno(errno, what);
  return std::make_unique<UvListener>(&loop_, descriptor.release(), std::move(on_accept));
}

}  // namespace

bool is_local_socket(int descriptor) {
  sockaddr_storage address{};
  socklen_t length = sizeof address;
  if (getpeername(descriptor, reinterpret_cast<sockaddr*>(&address), &length) != 0) return false;
  if (address.ss_family == AF_UNIX) return true;
  if (address.ss_family == AF_INET) {
    const auto ip = ntohl(reinterpret_cast<const sockaddr_in&>(address).sin_addr.s_addr);
    return ip >> 24 == 127;
  }
  const auto& ip6 = reinterpret_cast<const sockaddr_in6&>(address).sin6_addr;
  return address.ss_family == AF_INET6 && IN6_IS_ADDR_LOOPBACK(&ip6) != 0;
}

void refuse_socket(int descriptor, std::string_view message) {
  // Errors are ignored, because the client may already have disconnected.
  [[maybe_unused]] const ssize_t sent =
      send(descriptor, message.data(), message.size(), MSG_DONTWAIT | MSG_NOSIGNAL);
  ::close(descriptor);
}

uv_loop_t* uv_loop_of(Loop& loop) { return static_cast<UvLoopImpl&>(loop).native(); }

std::unique_ptr<UvLoop> UvLoop::make() { return std::make_unique<UvLoopImpl>(); }

Result<std::unique_ptr<Stream>> adopt(UvLoop& loop, AcceptedSocket socket, unsigned keepalive_s) {
  auto stream = loop.adopt_socket(socket.descriptor, keepalive_s);
  if (!stream || socket.tls == nullptr) return stream;
  return make_tls_stream(std::move(*stream), std::move(socket.tls), loop);
}

}  // namespace quorate::runtime
