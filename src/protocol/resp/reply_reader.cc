#include "quorate/protocol/resp/reply_reader.h"

namespace quorate::redis {

size_t reply_bytes(std::string_view bytes, unsigned depth) {
  constexpr unsigned kDepthMax = 200;
  if (depth > kDepthMax) return bytes.size();
  const size_t line_end = bytes.find("\r\n");
  if (line_end == std::string_view::npos) return 0;
  const size_t header = line_end + 2;
  const bool is_blob = std::string_view("$=!").contains(bytes[0]);
  if (!is_blob && !std::string_view("*~>%").contains(bytes[0])) return header;
  int64_t number = 0;
  std::from_chars(bytes.data() + 1, bytes.data() + line_end, number);
  if (number < 0) return header;
  // Another server may send any length. It has at most 63 bits, so nothing below overflows.
  const auto length = static_cast<size_t>(number);
  if (is_blob) {
    const size_t whole = header + length + 2;
    return bytes.size() >= whole ? whole : 0;
  }
  size_t at = header;
  for (size_t left = bytes[0] == '%' ? length * 2 : length; left > 0; --left) {
    const size_t element = reply_bytes(bytes.substr(at), depth + 1);
    if (element == 0) return 0;
    at += element;
  }
  return at;
}

}  // namespace quorate::redis
