#include "quorate/protocol/resp/reply_reader.h"

namespace quorate::redis {

std::optional<ReplyToken> take_token(std::string_view& bytes) {
  size_t end = bytes.find("\r\n");
  if (end == std::string_view::npos) return std::nullopt;
  ReplyToken token{bytes[0], end == 0 ? "" : bytes.substr(1, end - 1)};
  std::from_chars(token.text.begin(), token.text.end(), token.number);
  const bool is_blob = token.type == '$' || token.type == '=' || token.type == '!';
  if (is_blob && token.number >= 0) {
    // Another server may send any length. It has at most 63 bits, so nothing below overflows.
    const auto length = static_cast<size_t>(token.number);
    if (bytes.size() < end + length + 4) return std::nullopt;
    token.text = bytes.substr(end + 2, length);
    end += length + 2;
  }
  bytes.remove_prefix(end + 2);
  return token;
}

size_t reply_bytes(std::string_view bytes, unsigned depth) {
  constexpr unsigned kDepthMax = 200;
  if (depth > kDepthMax) return bytes.size();
  std::string_view rest = bytes;
  const std::optional<ReplyToken> token = take_token(rest);
  size_t at = bytes.size() - rest.size();
  if (!token || token->number < 0 || !std::string_view("*~>%").contains(token->type)) return at;
  const auto length = static_cast<size_t>(token->number);
  for (size_t left = token->type == '%' ? length * 2 : length; left > 0; --left) {
    const size_t element = reply_bytes(bytes.substr(at), depth + 1);
    if (element == 0) return 0;
    at += element;
  }
  return at;
}

}  // namespace quorate::redis
