#include "quorate/psync/remote/server_url.h"

#include "quorate/protocol/table/command_table.h"
#include "quorate/runtime/words.h"

namespace quorate::redis {
namespace {

// Parses "[user:]password". On entry, `credentials` has the user and password of the configuration.
bool read_user(std::string_view text, Credentials& credentials) {
  const bool names_user = text.contains(':') || credentials.has_password();
  const auto first = runtime::percent_decoded(runtime::next_word(text, ':'));
  const auto second = runtime::percent_decoded(text);
  if (!first || !second) return false;
  const std::string user = names_user ? *first : std::string();
  const std::string& password = names_user ? *second : *first;
  if (!user.empty() || !password.empty()) credentials.user = user;
  if (!password.empty()) credentials.password = password;
  return true;
}

bool read_address(std::string_view text, ServerUrl& url) {
  const bool bracketed = text.starts_with('[');
  const size_t end = bracketed ? text.find(']') : text.find(':');
  if (bracketed && end == text.npos) return false;
  url.host = bracketed ? text.substr(1, end - 1) : text.substr(0, end);
  std::string_view rest = end == text.npos ? std::string_view() : text.substr(end);
  if (bracketed) rest.remove_prefix(1);
  if (url.host.empty()) url.host = "127.0.0.1";
  if (rest.empty()) return true;
  url.port = runtime::number_in<uint16_t>(rest.substr(1)).value_or(0);
  return rest.front() == ':' && url.port != 0;
}

}  // namespace

std::string ServerUrl::address() const {
  const bool six = host.find(':') != std::string::npos;
  return (six ? "[" + host + "]" : host) + ":" + std::to_string(port);
}

runtime::Result<ServerUrl> parse_server_url(std::string_view text, std::string_view user,
                                            std::string_view password) {
  const auto bad = [] {
    return runtime::fail("A server is named as redis://[[user:]password@]host[:port][/db]");
  };
  ServerUrl url;
  url.credentials = {std::string(user), std::string(password)};
  std::string_view rest = text;
  const size_t scheme = rest.find("://");
  if (scheme == rest.npos) return bad();
  const std::string_view name = rest.substr(0, scheme);
  url.tls = same_name(name, "rediss") || same_name(name, "valkeys");
  if (!url.tls && !same_name(name, "redis") && !same_name(name, "valkey")) return bad();
  rest.remove_prefix(scheme + 3);
  if (const size_t at = rest.rfind('@'); at != rest.npos) {
    if (!read_user(rest.substr(0, at), url.credentials)) return bad();
    rest.remove_prefix(at + 1);
  }
  if (!read_address(runtime::next_word(rest, '/'), url)) return bad();
  url.db = runtime::number_in<unsigned>(rest);
  if (!rest.empty() && !url.db) return bad();
  return url;
}

}  // namespace quorate::redis
