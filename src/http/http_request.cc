#include "http/http_request.h"

#include <algorithm>
#include <boost/beast/core/detail/base64.hpp>
#include <boost/beast/http/parser.hpp>
#include <boost/beast/http/string_body.hpp>
#include <charconv>

#include "quorate/protocol/table/command_table.h"

namespace quorate::redis {
namespace {

// Returns the text before the first `separator`, and leaves the text after it in `rest`.
std::string_view split_off(std::string_view& rest, char separator) {
  const size_t end = std::min(rest.find(separator), rest.size());
  const std::string_view first = rest.substr(0, end);
  rest.remove_prefix(std::min(end + 1, rest.size()));
  return first;
}

std::optional<std::string> percent_decode(std::string_view text) {
  std::string decoded;
  for (size_t i = 0; i < text.size(); ++i) {
    if (text[i] != '%') {
      decoded += text[i] == '+' ? ' ' : text[i];
      continue;
    }
    const std::string_view digits = text.substr(i + 1, 2);
    uint8_t byte = 0;
    const char* const end = std::from_chars(digits.begin(), digits.end(), byte, 16).ptr;
    if (digits.size() != 2 || end != digits.end()) return std::nullopt;
    decoded += static_cast<char>(byte);
    i += 2;
  }
  return decoded;
}

std::optional<HttpRequest::Credentials> parse_credentials(std::string_view authorization) {
  namespace base64 = boost::beast::detail::base64;
  const std::string_view scheme = split_off(authorization, ' ');
  if (same_name(scheme, "Bearer")) return {{"", std::string(authorization)}};
  if (!same_name(scheme, "Basic")) return std::nullopt;
  std::string pair(authorization.size(), '\0');
  pair.resize(base64::decode(pair.data(), authorization.data(), authorization.size()).first);
  std::string_view password = pair;
  const std::string_view user = split_off(password, ':');
  return {{std::string(user), std::string(password)}};
}

std::string_view without_port(std::string_view host) {
  const size_t colon = host.rfind(':');
  return host.ends_with(']') ? host : host.substr(0, colon);
}

}  // namespace

std::expected<HttpRequest, HttpFault> parse_http_request(std::string_view bytes) {
  namespace http = boost::beast::http;
  http::request_parser<http::string_body> parser;
  parser.header_limit(kHttpHeadBytesMax);
  boost::beast::error_code error;
  parser.put(boost::asio::buffer(bytes), error);
  if (error == http::error::header_limit) return std::unexpected(HttpFault::too_large);
  if (error && error != http::error::need_more) return std::unexpected(HttpFault::malformed);
  if (!parser.is_header_done()) {
    const bool full = bytes.size() >= kHttpHeadBytesMax;
    return std::unexpected(full ? HttpFault::too_large : HttpFault::incomplete);
  }
  const auto& head = parser.get();
  HttpRequest request;
  request.method = head.method_string();
  request.host = without_port(head[http::field::host]);
  request.credentials = parse_credentials(head[http::field::authorization]);
  std::string_view query = head.target();
  request.path = split_off(query, '?');
  while (!query.empty()) {
    std::string_view pair = split_off(query, '&');
    const auto name = percent_decode(split_off(pair, '='));
    const auto value = percent_decode(pair);
    if (!name || !value) return std::unexpected(HttpFault::malformed);
    request.query[*name] = *value;
  }
  return request;
}

}  // namespace quorate::redis
