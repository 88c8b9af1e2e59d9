#include "quorate/protocol/resp/reply_reader.h"

namespace quorate::redis {

size_t reply_bytes(std::string_view bytes, unsigned depth) {
  constexpr unsigned kDepthMax = 200;
  if (depth > kDepthMax) return bytes.size();
  const size_t line_end = bytes.find("\r\n");
  if (line_end == std::string_view::npos) return 0;
  const size_t header = line_end + 2;
  int64_t number = 0;
  std::from_chars(bytes.data() + 1, bytes.data() + line_end, number);
  const std::string_view blobs = "$=!";
  const std::string_view aggregates = "*~>%";
  if (blobs.find(bytes[0]) != std::string_view::npos) {
    if (number < 0) return header;
    const size_t whole = header + static_cast<size_t>(number) + 2;
    return bytes.size() >= whole ? whole : 0;
  }
  if (aggregates.find(bytes[0]) == std::string_view::npos) return header;
  size_t at = header;
  for (int64_t left = bytes[0] == '%' ? number * 2 : number; left > 0; --left) {
    const size_t element = reply_bytes(bytes.substr(at), depth + 1);
    if (element == 0) return 0;
    at += element;
  }
  return at;
}

}  // namespace quorate::redis
