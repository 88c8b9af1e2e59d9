// TlsAcceptor performs the TLS handshakes of clients on its own thread, because a handshake takes
// as long as hundreds of commands.
//
// Thread: its owner's, but take() and take_any() may be called from any. Their callbacks run on the
// acceptor's thread, or never if the acceptor is destroyed first.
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
  // The timeout of a handshake, which is that of Redis's own clients.
  static constexpr uint64_t kTimeoutUs = 10'000'000;

  TlsAcceptor();
  ~TlsAcceptor();
  TlsAcceptor(const TlsAcceptor&) = delete;
  TlsAcceptor& operator=(const TlsAcceptor&) = delete;

  // Takes ownership of the socket.
  void take(int descriptor, const runtime::TlsContext& context, runtime::HandshakeHandler done);
  // The same for a port that serves both: a connection that begins in plain text is accepted
  // without TLS. Of the connections that no other limit counts, only the last kUncountedMax may
  // wait here, and older ones are closed.
  enum class Counted : uint8_t { yes, no };
  void take_any(int descriptor, const runtime::TlsContext& context, Counted counted,
                runtime::HandshakeHandler done);
  // A connection that is silent for so long is closed.
  static constexpr uint64_t kSilenceUs = 60'000'000;
  static constexpr size_t kUncountedMax = 128;

 private:
  void begin(uint64_t id, int descriptor, const runtime::TlsContext& context,
             runtime::HandshakeHandler done);

  const std::unique_ptr<runtime::UvLoop> loop_;
  std::map<uint64_t, std::unique_ptr<runtime::PendingHandshake>> under_way_;
  std::map<uint64_t, std::unique_ptr<runtime::PendingPeek>> silent_;
  std::deque<uint64_t> uncounted_;  // oldest first; includes some that have ended
  uint64_t begun_ = 0;
  std::thread thread_;
};

}  // namespace quorate::server
