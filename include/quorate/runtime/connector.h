// Connector opens outgoing connections for the modules above runtime. It uses libuv in production,
// and connects to simulated nodes in tests.
//
// Thread: that of the connector's loop.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "quorate/runtime/error.h"
#include "quorate/runtime/stream.h"

namespace quorate::runtime {

// The prefix of the error of an attempt that has established no TCP connection.
inline constexpr std::string_view kConnectErrorPrefix = "connecting";

// Whether `text` is an IPv4 or IPv6 address rather than a host name.
bool is_ip_address(const std::string& text);

// A connection attempt in progress. Destroying it cancels the attempt without calling its handler.
class PendingConnection {
 public:
  virtual ~PendingConnection() = default;
};

using ConnectHandler = std::move_only_function<void(Result<std::unique_ptr<Stream>>)>;

class Connector {
 public:
  virtual ~Connector() = default;
  // Connects without blocking. If `host` is a name, its addresses are tried one after the other.
  // `on_done` is called once, on a later turn, and may destroy the returned object. The attempt
  // fails with ETIMEDOUT if it takes longer than `timeout_us` in total.
  [[nodiscard]] virtual std::unique_ptr<PendingConnection> connect_tcp(const std::string& host,
                                                                       uint16_t port,
                                                                       uint64_t timeout_us,
                                                                       ConnectHandler on_done) = 0;
};

}  // namespace quorate::runtime
