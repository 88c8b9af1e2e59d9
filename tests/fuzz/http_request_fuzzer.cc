// Arbitrary bytes as the request at the HTTP port, and as a member's reply that becomes JSON.
#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <cstdlib>
#include <string>
#include <string_view>

#include "http/http_request.h"
#include "http/reply_json.h"

namespace http_request_fuzzer {

int test_one_input(const uint8_t* data, size_t size) {
  namespace redis = quorate::redis;
  const std::string_view bytes(reinterpret_cast<const char*>(data), size);
  const auto whole = redis::parse_http_request(bytes);
  const bool waits = !whole && whole.error() == redis::HttpFault::incomplete;
  if (waits && size >= redis::kHttpHeadBytesMax) std::abort();
  // What comes behind a request changes nothing.
  const auto half = redis::parse_http_request(bytes.substr(0, size / 2));
  if (half && size < redis::kHttpHeadBytesMax && (!whole || whole->path != half->path))
    std::abort();

  const std::string json = redis::json_of_reply(bytes);
  const auto is_control = [](char byte) { return static_cast<unsigned char>(byte) < ' '; };
  if (json.empty() || std::ranges::any_of(json, is_control)) std::abort();
  return 0;
}

}  // namespace http_request_fuzzer
