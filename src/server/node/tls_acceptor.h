// TlsAcceptor: shakes hands with clients that come by TLS, on a thread of its own: a handshake
// takes as long as hundreds of commands.
//
// Thread: that of its owner, but both take… from any. What they were given is called on the door's
// thread, or never if the door is closed before.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <thread>

#include "quorate/runtime/tls.h"
#include "quorate/runtime/uv_loop.h"

namespace quorate::server {

class TlsAcceptor {
 public:
  // As long as Redis's own clients are patient.
  static constexpr uint64_t kTimeoutUs = 10'000'000;

  TlsAcceptor();
  ~TlsAcceptor();
  TlsAcceptor(const TlsAcceptor&) = delete;
  TlsAcceptor& operator=(const TlsAcceptor&) = delete;

  // Takes ownership of the socket.
  void take(int descriptor, const runtime::TlsContext& context, runtime::HandshakeHandler done);
  // The same at a port for both: a connection that begins in plain text is let in so. Only the last
  // kUncountedMax of those that no other limit counts may wait here; older ones are closed.
  enum class Counted : uint8_t { yes, no };
  void take_any(int descriptor, const runtime::TlsContext& context, Counted counted,
                runtime::HandshakeHandler done);
  static constexpr uint64_t kSilenceUs = 60'000'000;  // after which a connection is closed
  static constexpr size_t kUncountedMax = 128;

 private:
  void begin(uint64_t id, int descriptor, const runtime::TlsContext& context,
             runtime::HandshakeHandler done);

  const std::unique_ptr<runtime::UvLoop> loop_;
  std::map<uint64_t, std::unique_ptr<runtime::PendingHandshake>> under_way_;
  std::map<uint64_t, std::unique_ptr<runtime::PendingPeek>> silent_;
  std::deque<uint64_t> uncounted_;  // the oldest first; some have ended
  uint64_t begun_ = 0;
  std::thread thread_;
};

}  // namespace quorate::server
