// Where another server is, and the user to log in as: redis://[[user]:password@]host[:port][/db],
// or rediss:// for TLS. Thread: values.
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

[[nodiscard]] runtime::Result<ServerUrl> parse_server_url(std::string_view text);

}  // namespace quorate::redis
