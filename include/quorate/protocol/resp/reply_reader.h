// These functions parse RESP replies. The input may come from another server, and may be malformed.
//
// Thread: any; there is no shared state.
#pragma once

#include <charconv>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string_view>

#include "quorate/runtime/words.h"

namespace quorate::redis {

// A scalar reply, or the header of an aggregate.
struct ReplyToken {
  char type = '_';
  std::string_view text = {};  // the bytes of a bulk string, or else the line after the type
  int64_t number = 0;          // an integer, or a length; that of a RESP2 null is negative
};

// Removes the first token from `bytes`. Returns nothing if it is incomplete.
std::optional<ReplyToken> take_token(std::string_view& bytes);

// Returns the size of the first reply in `bytes`, or 0 if it is incomplete. If aggregates are
// nested too deeply for a valid reply, the rest of the input counts as part of that reply.
size_t reply_bytes(std::string_view bytes, unsigned depth = 0);

inline bool is_error(std::string_view reply) { return reply.starts_with('-'); }
// Returns the text of an error reply. REQUIRES: is_error(reply).
inline std::string_view reason_of(std::string_view reply) {
  return reply.substr(1, reply.find('\r') - 1);
}

// ReplyReader consumes numbers and bulk strings from the front of its input. After the first
// element of an unexpected form, ok() stays false.
class ReplyReader {
 public:
  explicit ReplyReader(std::string_view bytes) : rest_(bytes) {}

  bool ok() const { return ok_; }
  bool finished() const { return ok_ && rest_.empty(); }
  std::string_view rest() const { return rest_; }

  // Reads a line with the type byte `type` and a non-negative number, as ReplyWriter writes it.
  uint64_t number(char type) {
    const size_t end = rest_.find("\r\n");
    if (end == std::string_view::npos || rest_[0] != type) return reject();
    const std::string_view digits = rest_.substr(1, end - 1);
    const auto value = runtime::number_in(digits);
    if (!value || (digits[0] == '0' && digits.size() > 1) || *value > INT64_MAX) return reject();
    rest_.remove_prefix(end + 2);
    return *value;
  }

  std::string_view bulk() {
    const uint64_t size = number('$');
    if (!ok_ || size > rest_.size() || !rest_.substr(size).starts_with("\r\n")) {
      reject();
      return {};
    }
    const std::string_view bytes = rest_.substr(0, size);
    rest_.remove_prefix(size + 2);
    return bytes;
  }

  uint64_t reject() {
    ok_ = false;
    rest_ = {};
    return 0;
  }

 private:
  std::string_view rest_;
  bool ok_ = true;
};

}  // namespace quorate::redis
