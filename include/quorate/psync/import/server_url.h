// Where another server is, and the user to log in as: redis://[[user:]password@]host[:port][/db],
// or rediss:// for TLS, as redis-cli reads them. valkey:// and valkeys:// mean the same.
// Thread: values.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "quorate/runtime/error.h"

namespace quorate::redis {

struct ServerUrl {
  std::string host;
  uint16_t port = 6379;
  std::string user = {}, password = {};  // empty: none is given
  std::optional<unsigned> db = {};       // nothing: all of them
  bool tls = false;

  std::string address() const;  // for people
};

// The user and password of the configuration are used if the URL has no password. If there is such
// a password, a single word before the @ names the user.
[[nodiscard]] runtime::Result<ServerUrl> parse_server_url(std::string_view text,
                                                          std::string_view user = {},
                                                          std::string_view password = {});

}  // namespace quorate::redis
