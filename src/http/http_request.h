// An HttpRequest holds the parts of an HTTP request that the server uses. Boost.Beast parses it.
//
// The input is untrusted. Thread: any; the functions are pure. Sources: RFC 9112; RFC 7617 (Basic)
// and RFC 6750 (Bearer) for credentials.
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
    std::string user;  // Empty for the default user.
    std::string password;
  };

  std::string method;
  std::string path;
  std::map<std::string, std::string, std::less<>> query;  // decoded
  std::string host;                                       // without the port
  std::optional<Credentials> credentials;
};

enum class HttpFault : uint8_t { incomplete, malformed, too_large };

// Parses the request line and the headers at the start of `bytes`. A body is ignored.
std::expected<HttpRequest, HttpFault> parse_http_request(std::string_view bytes);

}  // namespace quorate::redis
