// UvLoop is the production event loop. It runs libuv on one thread, and handles sockets and
// signals.
//
// post() pushes onto a lock-free stack that the loop takes as a whole, and writes to an eventfd
// only if the stack was empty. Tasks are FIFO per posting thread, with one wake-up per batch.
// Accepted sockets move between loops as plain descriptors: the listening loop passes one to
// on_accept, and the loop that will own it calls adopt_socket(). Thread: the caller of run()
// becomes the loop's thread; post() and stop() may be called from any thread.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "quorate/runtime/connector.h"
#include "quorate/runtime/error.h"
#include "quorate/runtime/loop.h"
#include "quorate/runtime/socket_options.h"
#include "quorate/runtime/socket_peek.h"
#include "quorate/runtime/stream.h"
#include "quorate/runtime/tls.h"

namespace quorate::runtime {

class Listener {
 public:
  virtual ~Listener() = default;  // stops listening
  // The bound port, which the system chooses if 0 was requested. It is 0 for a Unix socket.
  virtual uint16_t port() const = 0;
};

// Who may connect to a Unix socket.
struct SocketFileAccess {
  unsigned permissions = 0;  // 0: the umask determines them
  std::string group;         // a name; empty: the group of the process
};

using AcceptHandler = std::move_only_function<void(int descriptor)>;

// Whether the peer of an accepted socket is on this machine (loopback or a Unix socket).
bool is_local_socket(int descriptor);
// Sends as much of `message` as fits without blocking, then closes the socket.
void refuse_socket(int descriptor, std::string_view message);

// A socket in transit from the loop that accepted it to the loop that adopts it.
struct AcceptedSocket {
  int descriptor = -1;
  TlsSession tls;  // the session after its handshake; null for plain text
};
// Is called once, on a later turn, and may destroy the PendingHandshake. On an error the socket is
// already closed.
using HandshakeHandler = std::move_only_function<void(Result<AcceptedSocket> socket)>;
// A TLS handshake in progress. Destroying it closes the socket without calling its handler.
class PendingHandshake {
 public:
  virtual ~PendingHandshake() = default;
};

class UvLoop : public Loop, public Connector {
 public:
  static std::unique_ptr<UvLoop> make();

  // Runs turns until stop(). Queued tasks that were posted before stop() still run.
  virtual void run() = 0;
  virtual void stop() = 0;
  // Runs one turn without blocking. REQUIRES: no thread is running the loop.
  virtual void run_ready() = 0;
  // If on, each turn polls a second time, without blocking, for input that arrived while it handled
  // the first poll. That gives fewer and larger turns when more threads than cores exchange
  // messages. It is off by default. Thread: the loop's, or any before run().
  virtual void set_gathering(bool on) = 0;

  // The options apply to later calls of listen_tcp() and connect_tcp(). Thread: the loop's, or any
  // before run().
  virtual void set_socket_options(SocketOptions options) = 0;

  virtual Result<std::unique_ptr<Listener>> listen_tcp(const std::string& host, uint16_t port,
                                                       int backlog, AcceptHandler on_accept) = 0;
  virtual Result<std::unique_ptr<Listener>> listen_unix(const std::string& path, int backlog,
                                                        const SocketFileAccess& access,
                                                        AcceptHandler on_accept) = 0;
  // Takes ownership of a connected socket. TCP sockets get TCP_NODELAY, and keep-alive unless
  // `keepalive_s` is 0.
  virtual Result<std::unique_ptr<Stream>> adopt_socket(int descriptor, unsigned keepalive_s) = 0;
  // Peeks at a connected socket (socket_peek.h), and owns it until `on_done` is called.
  [[nodiscard]] virtual std::unique_ptr<PendingPeek> peek_socket(int descriptor, PeekLimits limits,
                                                                 PeekEnough enough,
                                                                 PeekHandler on_done) = 0;
  // Takes ownership of an accepted socket and performs the TLS handshake. If `enough` is set, it
  // also peeks at up to 512 bytes that follow the handshake, and leaves them unread.
  [[nodiscard]] virtual std::unique_ptr<PendingHandshake> tls_handshake(
      int descriptor, TlsSession session, uint64_t timeout_us, PeekEnough enough,
      HandshakeHandler on_done) = 0;
  // Calls `task` on each arrival of the signal, for as long as the loop lives.
  virtual Status on_signal(int signal, Task task) = 0;
};

// Calls UvLoop::adopt_socket(), and wraps the stream in TLS if the socket has a session.
Result<std::unique_ptr<Stream>> adopt(UvLoop& loop, AcceptedSocket socket, unsigned keepalive_s);

// The scheduling priority of a thread, which matters when there are more threads than cores.
enum class Priority : uint8_t {
  normal,      // the same as the loops' threads
  background,  // below the loops' threads
};

// Starts a thread for blocking work (fdatasync, LMDB), which runs posted tasks in order. The
// destructor runs the queued tasks and then joins the thread.
std::unique_ptr<Executor> make_worker_thread(const std::string& name,
                                             Priority priority = Priority::normal);

// Calls `begin` with an executor, blocks until one task is posted to it, and runs that task. Never
// call this on a loop's thread.
void run_and_wait(const std::function<void(Executor& caller)>& begin);

}  // namespace quorate::runtime
