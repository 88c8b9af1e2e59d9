#include "regions/link_messages.h"

#include <algorithm>

namespace quorate::redis {

std::string encode_link_response(const LinkResponse& response, std::string bytes) {
  bytes += response ? '\1' : '\0';
  bytes += response ? *response : response.error().message;
  return bytes;
}

LinkResponse decode_link_response(std::string_view bytes) {
  if (bytes.empty()) return malformed_link_message();
  if (bytes.front() == '\1') return bytes.substr(1);
  return runtime::fail(printable_error(bytes.substr(1)));
}

std::string printable_error(std::string_view text) {
  constexpr size_t kBytesMax = 300;
  std::string shown(text.substr(0, kBytesMax));
  std::ranges::replace_if(shown, [](char byte) { return byte < ' ' || byte > '~'; }, '?');
  return shown;
}

}  // namespace quorate::redis
