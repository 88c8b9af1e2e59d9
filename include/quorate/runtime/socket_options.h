// SocketOptions are the settings on which the rules of a firewall can rely. A UvLoop applies them
// to the TCP sockets that it creates, and creates none to which they cannot be applied.
//
// Thread: any. Source: bind-source-addr and socket-mark-id in Redis 7.0.
#pragma once

#include <cstdint>
#include <string>

#include "quorate/runtime/error.h"

namespace quorate::runtime {

struct SocketOptions {
  // The IP address from which outgoing connections come. If it is empty, the kernel chooses.
  std::string source_address;
  // The SO_MARK of listening sockets, which the accepted connections inherit; 0 for none.
  uint32_t listener_mark = 0;

  bool operator==(const SocketOptions&) const = default;
};

// Returns an error unless the address is empty or an IP address of this machine.
Status check_source_address(const std::string& address);

}  // namespace quorate::runtime
