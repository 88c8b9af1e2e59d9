// This file opens TCP connections on a libuv loop. It is private to runtime.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <uv.h>

#include "quorate/runtime/uv_loop.h"

namespace quorate::runtime {

struct Endpoint {
  std::string host;
  uint16_t port = 0;
  std::string source_address;  // empty: any
};

// Implements UvLoop::connect_tcp(). REQUIRES: `loop` is a UvLoop.
std::unique_ptr<PendingConnection> begin_connecting(Loop& loop, const Endpoint& endpoint,
                                                    uint64_t timeout_us, ConnectHandler on_done);

}  // namespace quorate::runtime
