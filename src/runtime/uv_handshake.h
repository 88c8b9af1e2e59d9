// This file implements UvLoop::tls_handshake(), the TLS handshake on a socket that has no Stream
// yet. See runtime/tls.h.
#pragma once

#include <memory>
#include <uv.h>

#include "quorate/runtime/loop.h"
#include "quorate/runtime/uv_loop.h"

namespace quorate::runtime {

std::unique_ptr<PendingHandshake> begin_handshake(Loop& loop, int descriptor, TlsSession session,
                                                  uint64_t timeout_us, PeekEnough enough,
                                                  HandshakeHandler on_done);

}  // namespace quorate::runtime
