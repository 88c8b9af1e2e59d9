// HttpRequest: what the HTTP listener needs to know of a request. Boost.Beast parses it.
//
// Parsing trusts nothing. Thread: pure functions. Sources: RFC 9112; RFC 7617 and RFC 6750 for
// credentials.
#pragma once

#include <cstddef>
#include <cstdint>
#include <expected>
#include <map>
#include <optional>
#include <string>
#include <string_view>

namespace quorate::redis {

inline constexpr size_t kHttpHeadBytesMax = 16 * 1024;

struct HttpRequest {
  struct Credentials {
    std::string user;  // empty: the default user
    std::string password;
  };

  std::string method;
  std::string path;
  std::map<std::string, std::string, std::less<>> query;  // decoded
  std::string host;                                       // without the port
  std::optional<Credentials> credentials;
};

enum class HttpFault : uint8_t { incomplete, malformed, too_large };

// The request with whose head the bytes begin. A body is not looked at.
std::expected<HttpRequest, HttpFault> parse_http_request(std::string_view bytes);

}  // namespace quorate::redis
