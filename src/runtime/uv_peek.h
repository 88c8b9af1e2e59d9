// This file implements UvLoop::peek_socket(), which waits for a socket's first bytes without
// consuming them. See runtime/socket_peek.h.
#pragma once

#include <memory>
#include <uv.h>

#include "quorate/runtime/loop.h"
#include "quorate/runtime/socket_peek.h"

namespace quorate::runtime {

std::unique_ptr<PendingPeek> begin_peeking(Loop& loop, int descriptor, PeekLimits limits,
                                           PeekEnough enough, PeekHandler on_done);

}  // namespace quorate::runtime
