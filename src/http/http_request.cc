#include "http/http_request.h"

#include <boost/beast/core/detail/base64.hpp>
#include <boost/beast/http/parser.hpp>
#include <boost/beast/http/string_body.hpp>

#include "quorate/protocol/table/command_table.h"
#include "quorate/runtime/words.h"

namespace quorate::redis {
namespace {

std::optional<HttpRequest::Credentials> parse_credentials(std::string_view authorization) {
  namespace base64 = boost::beast::detail::base64;
  const std::string_view scheme = runtime::next_word(authorization, ' ');
  if (same_name(scheme, "Bearer")) return {{"", std::string(authorization)}};
  if (!same_name(scheme, "Basic")) return std::nullopt;
  std::string pair(authorization.size(), '\0');
  pair.resize(base64::decode(pair.data(), authorization.data(), authorization.size()).first);
  std::string_view password = pair;
  const std::string_view user = runtime::next_word(password, ':');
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
  request.path = runtime::next_word(query, '?');
  while (!query.empty()) {
    std::string_view pair = runtime::next_word(query, '&');
    const auto name = runtime::percent_decoded(runtime::next_word(pair, '='), true);
    const auto value = runtime::percent_decoded(pair, true);
    if (!name || !value) return std::unexpected(HttpFault::malformed);
    request.query[*name] = *value;
  }
  return request;
}

}  // namespace quorate::redis
